# Targets of tests/raft/.
etcdd_library(
  NAME etcdd_raft_support
  SOURCES memory_storage.cc script_text.cc
  HEADERS memory_storage.h script_text.h
  DEPENDS etcdd_proto etcdd_raft)

# These have helpers of the same names as other files, or as fields of a header's class.
set_source_files_properties(election_scenario_test.cc interaction_env.cc leader_scenario_test.cc
                            replication_test.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
etcdd_test(
  NAME raft_test
  SOURCES
    cluster.cc
    codec_test.cc
    conformance_test.cc
    datadriven.cc
    election_scenario_test.cc
    election_test.cc
    failover_test.cc
    interaction_env.cc
    leader_scenario_test.cc
    log_test.cc
    math_scripts.cc
    membership_test.cc
    parts_test.cc
    read_test.cc
    replication_test.cc
    script_operations.cc
    simulation.cc
    simulation_checks.cc
    simulation_probes.cc
    simulation_test.cc
    single_voter_test.cc
    test_node.cc
    transfer_test.cc
  DEPENDS etcdd_raft_support etcdd_raft etcdd_base etcdd_proto)
target_compile_definitions(raft_test PRIVATE ETCDD_SOURCE_DIR="${PROJECT_SOURCE_DIR}")

etcdd_test(
  NAME raft_allocation_test
  SOURCES allocation_test.cc
  DEPENDS etcdd_raft_support etcdd_raft etcdd_base etcdd_heap_use)

# The randomized cluster at length, see simulation_test.cc. raft_test itself runs a few seeds only.
add_test(NAME raft_simulation
         COMMAND env ETCDD_RAFT_SEEDS=1300 ETCDD_RAFT_FIRST_SEED=1 ETCDD_RAFT_ELECTIONS_MIN=20000
                 ETCDD_RAFT_STEPS_MIN=2000000 $<TARGET_FILE:raft_test>
                 --gtest_filter=RandomCluster.*)
set_tests_properties(raft_simulation PROPERTIES LABELS simulation TIMEOUT 600)
add_test(NAME raft_simulation_night
         COMMAND sh -c [[exec env ETCDD_RAFT_FIRST_SEED="${ETCDD_SEED:-1}" "$@"]] sh
                 ETCDD_RAFT_SEEDS=20000 ETCDD_RAFT_ELECTIONS_MIN=300000
                 ETCDD_RAFT_STEPS_MIN=100000000 $<TARGET_FILE:raft_test>
                 --gtest_filter=RandomCluster.*)
set_tests_properties(raft_simulation_night PROPERTIES LABELS nightly-simulators TIMEOUT 2700)

add_test(NAME raft_rules_check COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/rules_check.py)
set_tests_properties(raft_rules_check PROPERTIES LABELS fast TIMEOUT 60)
add_subdirectory(mutation)

etcdd_core_suite(TESTS raft_test)
