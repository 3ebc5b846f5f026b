# Names of gtest in more than one sense.
set_source_files_properties(config_file_test.cc flags_refused_test.cc flags_test.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
etcdd_test(
  NAME flags_test
  SOURCES
    advice_test.cc
    command_flags_test.cc
    config_file_test.cc
    flags_refused_test.cc
    flags_test.cc
    shared_settings_test.cc
  DEPENDS etcdd_flags etcdd_test_support)
etcdd_test(NAME migration_plan_test SOURCES migration_plan_test.cc migration_run_test.cc
  tls_advice_test.cc DEPENDS etcdd_utl)
etcdd_test(OPTIMISED NAME cluster_plan_test SOURCES cluster_model.cc cluster_plan_test.cc
  cluster_step_test.cc switch_model.cc switch_plan_test.cc switch_runs.cc
  DEPENDS etcdd_base etcdd_utl_cluster_plan)
etcdd_test(NAME member_switch_test SOURCES adopt_test.cc member_switch_test.cc switch_machine.cc
  DEPENDS etcdd_flags etcdd_test_support etcdd_utl_cluster)
# Its thousands of steps sync their whole file system, which would wait for all other tests.
set_property(TEST member_switch_test APPEND PROPERTY ENVIRONMENT_MODIFICATION TMPDIR=set:/dev/shm)
etcdd_test(OPTIMISED NAME restore_plan_test SOURCES restore_model.cc restore_plan_test.cc
  DEPENDS etcdd_base etcdd_utl_cluster_plan)
etcdd_test(NAME restore_record_test SOURCES restore_record_test.cc DEPENDS etcdd_utl_cluster)
etcdd_test(NAME environment_file_test SOURCES environment_file_test.cc DEPENDS etcdd_utl)
etcdd_test(NAME terminal_test SOURCES terminal_test.cc DEPENDS etcdd_utl)
