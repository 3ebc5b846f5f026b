# Targets of tests/e2e/: the program as a process, seen from outside. See README.md there.

# Debian's interpreter, which sees Debian's python3-grpcio.
find_program(ETCDD_E2E_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH)

# etcdd_e2e_test(NAME <script without .py> TIMEOUT seconds [LABELS ...])
function(etcdd_e2e_test)
  cmake_parse_arguments(ARG "" "NAME;TIMEOUT" "LABELS" ${ARGN})
  if(NOT ARG_LABELS)
    set(ARG_LABELS e2e)
  endif()
  add_test(NAME e2e_${ARG_NAME}
           COMMAND ${ETCDD_E2E_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/${ARG_NAME}.py)
  set_tests_properties(
    e2e_${ARG_NAME}
    PROPERTIES ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>;PYTHONDONTWRITEBYTECODE=1"
               LABELS "${ARG_LABELS}" TIMEOUT ${ARG_TIMEOUT})
endfunction()

if(ETCDD_E2E_PYTHON)
  # The checker that chaos_test trusts; no process.
  add_test(NAME e2e_history_test COMMAND ${ETCDD_E2E_PYTHON} -B -m unittest history_test
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(e2e_history_test PROPERTIES LABELS "e2e;fast" TIMEOUT 60)
endif()
if(TARGET etcdd AND ETCDD_E2E_PYTHON)
  etcdd_e2e_test(NAME etcdctl_test TIMEOUT 180)
  etcdd_e2e_test(NAME etcdctl_auth_test TIMEOUT 120)
  etcdd_e2e_test(NAME etcdctl_matrix_test TIMEOUT 300)
  etcdd_e2e_test(NAME auth_test TIMEOUT 180)
  etcdd_e2e_test(NAME lagging_member_test TIMEOUT 180)
  etcdd_e2e_test(NAME lease_test TIMEOUT 180)
  etcdd_e2e_test(NAME long_read_test TIMEOUT 180)
  etcdd_e2e_test(NAME api_test TIMEOUT 180)
  etcdd_e2e_test(NAME deep_txn_test TIMEOUT 180)
  etcdd_e2e_test(NAME cluster_test TIMEOUT 400)
  etcdd_e2e_test(NAME leader_change_test TIMEOUT 200)
  etcdd_e2e_test(NAME etcd_cluster_test TIMEOUT 200)
  # The first time on a machine it builds etcd, of modules from the network. 77: not possible.
  etcdd_e2e_test(NAME mixed_cluster_test TIMEOUT 900)
  etcdd_e2e_test(NAME mixed_chaos_test TIMEOUT 900 LABELS slow)
  etcdd_e2e_test(NAME live_change_test TIMEOUT 900 LABELS slow)
  etcdd_e2e_test(NAME mixed_requests_test TIMEOUT 900)
  etcdd_e2e_test(NAME mixed_rules_test TIMEOUT 900)
  etcdd_e2e_test(NAME mixed_log_test TIMEOUT 900)
  etcdd_e2e_test(NAME mixed_leader_test TIMEOUT 900)
  etcdd_e2e_test(NAME mixed_soak_test TIMEOUT 900)
  set_tests_properties(e2e_mixed_cluster_test e2e_mixed_chaos_test e2e_mixed_requests_test
                       e2e_mixed_rules_test e2e_mixed_log_test e2e_mixed_soak_test
                       e2e_live_change_test e2e_mixed_leader_test PROPERTIES SKIP_RETURN_CODE 77)
  etcdd_e2e_test(NAME chaos_test TIMEOUT 400)
  etcdd_e2e_test(NAME partition_test TIMEOUT 200)
  etcdd_e2e_test(NAME corruption_test TIMEOUT 120)
  etcdd_e2e_test(NAME healing_test TIMEOUT 400)
  etcdd_e2e_test(NAME operation_test TIMEOUT 120)
  etcdd_e2e_test(NAME memory_test TIMEOUT 400)
  etcdd_e2e_test(NAME memory_watch_test TIMEOUT 400)
  etcdd_e2e_test(NAME memory_writes_test TIMEOUT 400)
  etcdd_e2e_test(NAME memory_reads_test TIMEOUT 400)
  etcdd_e2e_test(NAME monitoring_test TIMEOUT 60)
  etcdd_e2e_test(NAME discovery_test TIMEOUT 180)
  etcdd_e2e_test(NAME srv_test TIMEOUT 120)
  etcdd_e2e_test(NAME hanging_names_test TIMEOUT 180)
  etcdd_e2e_test(NAME stalled_files_test TIMEOUT 180)
  etcdd_e2e_test(NAME no_majority_test TIMEOUT 180)
  etcdd_e2e_test(NAME kill_test TIMEOUT 600)
  etcdd_e2e_test(NAME cluster_kill_test TIMEOUT 300)
  if(ETCDD_FAILPOINTS)
    etcdd_e2e_test(NAME failpoint_test TIMEOUT 300)
    etcdd_e2e_test(NAME feature_level_test TIMEOUT 300)
    etcdd_e2e_test(NAME feature_level_etcd_test TIMEOUT 900)
    set_tests_properties(e2e_feature_level_etcd_test PROPERTIES SKIP_RETURN_CODE 77)
    set_property(TEST e2e_feature_level_test APPEND PROPERTY
                 ENVIRONMENT "ETCDDUTL_BINARY=$<TARGET_FILE:etcddutl>")
  endif()
  etcdd_e2e_test(NAME disk_faults_test TIMEOUT 600)
  etcdd_e2e_test(NAME disk_stall_test TIMEOUT 600)
  set_property(TEST e2e_disk_faults_test e2e_disk_stall_test APPEND PROPERTY
               ENVIRONMENT "FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>")
  etcdd_e2e_test(NAME lifecycle_test TIMEOUT 180)
  etcdd_e2e_test(NAME data_dir_test TIMEOUT 600)
  etcdd_e2e_test(NAME restart_test TIMEOUT 300)
  etcdd_e2e_test(NAME hostile_client_test TIMEOUT 180)
  etcdd_e2e_test(NAME http_test TIMEOUT 180)
  etcdd_e2e_test(NAME backup_test TIMEOUT 600)
  etcdd_e2e_test(NAME etcdutl_test TIMEOUT 60)
  etcdd_e2e_test(NAME released_test TIMEOUT 60)
  etcdd_e2e_test(NAME rolling_upgrade_test TIMEOUT 300)
  etcdd_e2e_test(NAME damage_matrix_test TIMEOUT 300)
  etcdd_e2e_test(NAME salvage_test TIMEOUT 200)
  etcdd_e2e_test(NAME migrate_cluster_test TIMEOUT 120)
  set_property(TEST e2e_backup_test e2e_released_test e2e_damage_matrix_test
               e2e_migrate_cluster_test
               e2e_salvage_test e2e_mixed_cluster_test e2e_rolling_upgrade_test APPEND PROPERTY
               ENVIRONMENT "ETCDDUTL_BINARY=$<TARGET_FILE:etcddutl>")
  etcdd_e2e_test(NAME front_door_test TIMEOUT 180)
  etcdd_e2e_test(NAME tls_rotation_test TIMEOUT 180)
  etcdd_e2e_test(NAME certificate_rules_test TIMEOUT 180)
  etcdd_e2e_test(NAME pem_files_test TIMEOUT 180)
  etcdd_e2e_test(NAME lock_election_test TIMEOUT 180)
  etcdd_e2e_test(NAME gateway_test TIMEOUT 180)
  etcdd_e2e_test(NAME tcp_gateway_test TIMEOUT 180)
  etcdd_e2e_test(NAME grpc_proxy_test TIMEOUT 300)
  etcdd_e2e_test(NAME grpc_proxy_watch_test TIMEOUT 300)
  etcdd_e2e_test(NAME grpc_proxy_chaos_test TIMEOUT 180)
  etcdd_e2e_test(NAME install_test TIMEOUT 60)
  etcdd_e2e_test(NAME readme_test TIMEOUT 60)
  etcdd_e2e_test(NAME local_cluster_test TIMEOUT 180)
  etcdd_e2e_test(NAME membership_page_test TIMEOUT 180)
  # The first time on a machine they make images, of packages from the network; one makes them for
  # the next. 77: no Docker engine.
  etcdd_e2e_test(NAME compose_test TIMEOUT 1200 LABELS docker)
  etcdd_e2e_test(NAME image_test TIMEOUT 1200 LABELS docker)
  etcdd_e2e_test(NAME package_test TIMEOUT 1200 LABELS docker)
  set_tests_properties(e2e_compose_test e2e_image_test e2e_package_test
                       PROPERTIES SKIP_RETURN_CODE 77 RESOURCE_LOCK docker)
  # Takes a minute by design; its limits want a machine that does nothing else.
  etcdd_e2e_test(NAME check_perf_test TIMEOUT 180 LABELS slow)
  # The long forms; an hour together.
  set(with_long_form chaos partition)
  if(ETCDD_FAILPOINTS)
    list(APPEND with_long_form failpoint)
  endif()
  foreach(long IN LISTS with_long_form)
    add_test(NAME e2e_${long}_slow COMMAND ${ETCDD_E2E_PYTHON}
                                           ${CMAKE_CURRENT_SOURCE_DIR}/${long}_test.py --slow)
    set_tests_properties(
      e2e_${long}_slow
      PROPERTIES ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>;PYTHONDONTWRITEBYTECODE=1"
                 LABELS slow TIMEOUT 3600)
  endforeach()
endif()
