# The deterministic simulator; see README.md.
etcdd_library(
  NAME etcdd_sim_cluster
  SOURCES
    access_checker.cc
    accounts.cc
    auth_model.cc
    chaos.cc
    chaos_damage.cc
    chaos_members.cc
    chaos_operator.cc
    chaos_slow.cc
    client.cc
    client_requests.cc
    convergence.cc
    diagnosis_checker.cc
    health_log.cc
    history.cc
    keepalive_client.cc
    kv_checker.cc
    lease_checker.cc
    lock_checker.cc
    logins.cc
    member_checks.cc
    member_flags.cc
    model.cc
    needs.cc
    peer_exchange.cc
    probes.cc
    progress_checker.cc
    quota_operator.cc
    recorder.cc
    request_side.cc
    retry_rules.cc
    rival.cc
    scheduler.cc
    sender.cc
    sim_cluster.cc
    sim_disk.cc
    sim_host.cc
    sim_member.cc
    sim_network.cc
    sim_network_images.cc
    sim_request.cc
    simulation.cc
    trace.cc
    watch_checker.cc
    watcher.cc
    wire.cc
  HEADERS
    access_checker.h
    accounts.h
    auth_model.h
    chaos.h
    client.h
    convergence.h
    diagnosis_checker.h
    health_log.h
    history.h
    keepalive_client.h
    kv_checker.h
    lease_checker.h
    lock_checker.h
    logins.h
    member_checks.h
    member_flags.h
    model.h
    needs.h
    peer_exchange.h
    planted_bugs.h
    position.h
    probes.h
    progress_checker.h
    quota_operator.h
    recorder.h
    request_side.h
    retry_rules.h
    rival.h
    scheduler.h
    sender.h
    sim_cluster.h
    sim_disk.h
    sim_host.h
    sim_member.h
    sim_network.h
    sim_request.h
    simulation.h
    trace.h
    watch_checker.h
    watcher.h
    wire.h
  DEPENDS
    etcdd_mem_backend
    etcdd_backend
    etcdd_config
    etcdd_repair
    etcdd_http
    etcdd_member
    etcdd_lifecycle
    etcdd_proto
    etcdd_raft
    etcdd_member
    etcdd_rpc
    etcdd_snap
    etcdd_test_support
    etcdd_wal)
etcdd_binary(NAME etcdd_sim SOURCES main.cc DEPENDS etcdd_sim_cluster etcdd_cli11)
etcdd_test(NAME sim_checkers_test
  SOURCES access_checker_test.cc checkers_test.cc lock_checker_test.cc progress_checker_test.cc
          retry_rules_test.cc scheduler_test.cc
  DEPENDS etcdd_sim_cluster)
etcdd_test(NAME sim_scenarios_test
  SOURCES
    audit_scenarios_test.cc
    catch_up_scenarios_test.cc
    compaction_scenarios_test.cc
    diagnosis_scenarios_test.cc
    disk_scenarios_test.cc
    far_scenarios_test.cc
    feature_level_scenarios_test.cc
    keepalive_scenarios_test.cc
    leader_scenarios_test.cc
    lease_scenarios_test.cc
    majority_scenarios_test.cc
    membership_scenarios_test.cc
    memory_scenarios_test.cc
    repair_scenarios_test.cc
    replaced_etcd_scenarios_test.cc
    request_scenarios_test.cc
    restart_scenarios_test.cc
    retry_scenarios_test.cc
    scenario.cc
    scenarios_test.cc
    simulation_test.cc
    identity_scenarios_test.cc
    shortage_scenarios_test.cc
    space_scenarios_test.cc
    standby_scenarios_test.cc
    share_scenarios_test.cc
  DEPENDS etcdd_audit etcdd_daemon_upkeep etcdd_sim_cluster)
add_subdirectory(auto)
add_subdirectory(backup)
add_subdirectory(operator)

# Each seed is 45 simulated seconds.
set(seeds --seeds=300 --check-probes)
if(CMAKE_CROSSCOMPILING OR ETCDD_SANITIZE)
  set(seeds --seeds=20)  # qemu is slow, and so is code that is not optimised
endif()
add_test(NAME sim_seeds COMMAND etcdd_sim --seed=1 ${seeds} --jobs=2)
set_tests_properties(sim_seeds PROPERTIES LABELS fast TIMEOUT 900 PROCESSORS 2)
add_dependencies(fast_tests etcdd_sim)
etcdd_nightly_simulation(sim_fresh_seeds simulators etcdd_sim --seeds=3000)
add_test(NAME sim_first_seeds COMMAND etcdd_sim --seed=1 --seeds=30)
set_tests_properties(sim_first_seeds PROPERTIES TIMEOUT 900)
etcdd_core_suite(TESTS sim_first_seeds PROGRAMS etcdd_sim)

# The same seeds must find each fault of planted/, and name it as what it is.
foreach(name anonymous-read deep-txn empty-password learners-replay lease-gone lock-again
             old-password repeated-write)
  add_test(NAME sim_finds_${name}
           COMMAND python3 -B planted/plant.py ${PROJECT_BINARY_DIR} planted/${name}.patch
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(sim_finds_${name} PROPERTIES LABELS nightly-planted TIMEOUT 900)
endforeach()
# CI plants no fault, but the patches of all simulators must follow the sources.
add_test(NAME sim_patches_apply COMMAND python3 -B planted/plant.py check
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(sim_patches_apply PROPERTIES TIMEOUT 60)

# No gRPC, no RocksDB, no sockets: looked up in all that the simulator is made of.
function(etcdd_forbid_links target)
  set(queue ${target})
  set(seen)
  while(queue)
    list(POP_FRONT queue next)
    if(next IN_LIST seen OR NOT TARGET ${next})
      continue()
    endif()
    list(APPEND seen ${next})
    foreach(property LINK_LIBRARIES INTERFACE_LINK_LIBRARIES)
      get_target_property(links ${next} ${property})
      if(links)
        string(REGEX REPLACE "\\$<LINK_ONLY:([^>]*)>" "\\1" links "${links}")
        list(APPEND queue ${links})
      endif()
    endforeach()
  endwhile()
  foreach(name ${seen})
    if(name MATCHES "gRPC::|RocksDB::|nghttp2" OR
       name MATCHES "^etcdd_(stubs|net|transport|daemon|rocks_backend)$")
      message(FATAL_ERROR "${target} must not depend on ${name}")
    endif()
  endforeach()
endfunction()
etcdd_forbid_links(etcdd_sim)
