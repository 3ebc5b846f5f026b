# Targets of tests/e2e/: the program as a process, seen from outside. See README.md there.

# etcdd_e2e_test(NAME <script without .py> TIMEOUT seconds [LABELS ...] [AS name] [WITH arguments])
# A test belongs to `make test-all`, unless its labels name another tier (CONTRIBUTING.md):
#   long           `make test-long`, and so CI
#   release-STEP   that step of `make new-release`
#   nightly-PART   that part of `make test-nightly`
# The other labels:
#   alone          it checks speed or compiles, so no test runs beside it
#   docker         it uses Docker's cache, so no other test with this label runs beside it
#   tsan           `make sanitize` runs it as well
function(etcdd_e2e_test)
  cmake_parse_arguments(ARG "" "NAME;TIMEOUT;AS" "LABELS;WITH" ${ARGN})
  set(name e2e_${ARG_NAME})
  if(ARG_AS)
    set(name e2e_${ARG_AS})
  endif()
  add_test(NAME ${name} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run.py ${ARG_NAME} ${ARG_WITH})
  set(environment ETCDD_BINARY=$<TARGET_FILE:etcdd> ETCDDUTL_BINARY=$<TARGET_FILE:etcddutl>
                  ETCDD_FAILPOINTS_BINARY=$<TARGET_FILE:etcdd_with_failpoints>
                  FAULTY_DISK_LIBRARY=$<TARGET_FILE:faulty_disk>
                  SLOW_CLOCK_LIBRARY=$<TARGET_FILE:slow_clock>
                  STORE_TOOL_BINARY=$<TARGET_FILE:store_tool>)
  set_tests_properties(${name} PROPERTIES ENVIRONMENT "${environment}" LABELS "e2e;${ARG_LABELS}"
                                          TIMEOUT ${ARG_TIMEOUT} SKIP_RETURN_CODE 77)
  if(alone IN_LIST ARG_LABELS)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL ON)
  endif()
  if(docker IN_LIST ARG_LABELS)
    set_tests_properties(${name} PROPERTIES RESOURCE_LOCK docker)
  endif()
endfunction()

add_dependencies(process_tests etcdd etcdd-bench etcddutl etcdd_pages etcdd_with_failpoints
                 faulty_disk slow_clock store_tool)

# The checker of histories; no process.
etcdd_e2e_test(NAME history_test TIMEOUT 60)
# That each check of the tests' writer can fail.
etcdd_e2e_test(NAME checked_writer_test TIMEOUT 120)
# That a failure keeps its logs and data.
etcdd_e2e_test(NAME evidence_test TIMEOUT 120)
# Which failures may be repeated.
etcdd_e2e_test(NAME out_of_time_test TIMEOUT 120)
# That a report of a sanitizer fails its test.
etcdd_e2e_test(NAME sanitizers_test TIMEOUT 300 LABELS tsan)

# api/
etcdd_e2e_test(NAME api_test TIMEOUT 180)
etcdd_e2e_test(NAME check_perf_test TIMEOUT 180 LABELS nightly-speed alone)
etcdd_e2e_test(NAME deep_txn_test TIMEOUT 180)
etcdd_e2e_test(NAME wide_txn_test TIMEOUT 600 LABELS nightly-api)
etcdd_e2e_test(NAME etcdctl_auth_test TIMEOUT 120)
etcdd_e2e_test(NAME etcdctl_matrix_test TIMEOUT 300 LABELS nightly-api)
etcdd_e2e_test(NAME etcdctl_test TIMEOUT 180)
etcdd_e2e_test(NAME front_door_test TIMEOUT 180)
etcdd_e2e_test(NAME gateway_test TIMEOUT 180)
etcdd_e2e_test(NAME half_close_test TIMEOUT 180)
etcdd_e2e_test(NAME hostile_client_test TIMEOUT 180)
etcdd_e2e_test(NAME http_test TIMEOUT 180)
etcdd_e2e_test(NAME lease_test TIMEOUT 180)
etcdd_e2e_test(NAME lock_election_test TIMEOUT 180)
etcdd_e2e_test(NAME long_read_test TIMEOUT 180)
etcdd_e2e_test(NAME top_model_test TIMEOUT 180)
etcdd_e2e_test(NAME top_test TIMEOUT 180)

# console/
etcdd_e2e_test(NAME console_guards_test TIMEOUT 180)
etcdd_e2e_test(NAME console_browser_test TIMEOUT 900 LABELS nightly-api)

# security/
etcdd_e2e_test(NAME audit_log_test AS audit_log_short WITH -k logins -k random TIMEOUT 180)
etcdd_e2e_test(NAME audit_log_test TIMEOUT 400 LABELS nightly-api)
etcdd_e2e_test(NAME auth_test TIMEOUT 180)
etcdd_e2e_test(NAME certificate_rules_test TIMEOUT 180)
etcdd_e2e_test(NAME key_exchange_test TIMEOUT 180)
etcdd_e2e_test(NAME lagging_member_test TIMEOUT 180)
etcdd_e2e_test(NAME lost_login_test TIMEOUT 180)
etcdd_e2e_test(NAME pem_files_test TIMEOUT 180)
etcdd_e2e_test(NAME secrets_test TIMEOUT 180)
etcdd_e2e_test(NAME revocation_test TIMEOUT 180)
etcdd_e2e_test(NAME tls_rotation_test TIMEOUT 180)

# usage/
etcdd_e2e_test(NAME du_test TIMEOUT 180)
etcdd_e2e_test(NAME quota_test TIMEOUT 180)
etcdd_e2e_test(NAME usage_releases_test TIMEOUT 1800 LABELS nightly-api)

# cluster/
etcdd_e2e_test(NAME aged_settings_test TIMEOUT 300 LABELS nightly-cluster)
etcdd_e2e_test(NAME at_most_once_test TIMEOUT 600 LABELS long nightly-seeds)
etcdd_e2e_test(NAME two_disks_test TIMEOUT 300 LABELS nightly-cluster)
etcdd_e2e_test(NAME auto_accidents_test TIMEOUT 600 LABELS nightly-cluster)
etcdd_e2e_test(NAME auto_admission_test TIMEOUT 400 LABELS nightly-cluster)
etcdd_e2e_test(NAME auto_membership_test AS auto_membership_short WITH -k smoke TIMEOUT 180)
etcdd_e2e_test(NAME auto_membership_test TIMEOUT 1800 LABELS nightly-cluster)
etcdd_e2e_test(NAME auto_return_time_test TIMEOUT 400 LABELS nightly-speed alone)
etcdd_e2e_test(NAME auto_start_test TIMEOUT 400 LABELS nightly-cluster)
etcdd_e2e_test(NAME init_test TIMEOUT 600)
etcdd_e2e_test(NAME cluster_command_test TIMEOUT 2700 LABELS nightly-operator)
etcdd_e2e_test(NAME cluster_restore_test TIMEOUT 2700 LABELS nightly-operator)
etcdd_e2e_test(NAME ten_years_test AS ten_years_slow WITH --seeds 3 TIMEOUT 2700
               LABELS nightly-operator)
etcdd_e2e_test(NAME peer_secret_test TIMEOUT 600 LABELS nightly-cluster)
etcdd_e2e_test(NAME cluster_test TIMEOUT 400)
etcdd_e2e_test(NAME discovery_test TIMEOUT 180)
etcdd_e2e_test(NAME hanging_names_test TIMEOUT 180)
etcdd_e2e_test(NAME identity_test TIMEOUT 1800 LABELS nightly-cluster)
etcdd_e2e_test(NAME survivor_test TIMEOUT 400 LABELS long)
foreach(part 1 2)
  etcdd_e2e_test(NAME incidents_beside_etcd_test AS incidents_beside_etcd_${part}
                 WITH --part ${part}/2 TIMEOUT 2700 LABELS nightly-incidents-${part})
endforeach()
etcdd_e2e_test(NAME leader_change_test TIMEOUT 200)
etcdd_e2e_test(NAME stop_during_snapshot_test TIMEOUT 200)
etcdd_e2e_test(NAME no_majority_test TIMEOUT 180 LABELS nightly-cluster)
etcdd_e2e_test(NAME failover_test TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME peer_names_test TIMEOUT 180)
etcdd_e2e_test(NAME sites_test TIMEOUT 900 LABELS nightly-cluster)
etcdd_e2e_test(NAME srv_test TIMEOUT 120)
etcdd_e2e_test(NAME standby_test TIMEOUT 600 LABELS nightly-cluster)

# storage/
etcdd_e2e_test(NAME ageing_test TIMEOUT 900 LABELS nightly-storage)
etcdd_e2e_test(NAME ageing_test AS ageing_slow WITH --seeds 10 TIMEOUT 2700 LABELS nightly-ageing)
etcdd_e2e_test(NAME aged_recovery_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME cleanup_space_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME stalled_readers_test TIMEOUT 300 LABELS nightly-storage)
etcdd_e2e_test(NAME database_size_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME garbage_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME garbage_test AS garbage_slow WITH --quota-mib 2048 --minutes 20 -k disk_speed
               TIMEOUT 3600 LABELS nightly-garbage)
etcdd_e2e_test(NAME power_cut_test TIMEOUT 3600 LABELS nightly-ageing)
etcdd_e2e_test(NAME failed_sync_test TIMEOUT 300 LABELS long)
etcdd_e2e_test(NAME corruption_test TIMEOUT 120)
etcdd_e2e_test(NAME data_dir_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME disk_faults_test TIMEOUT 600 LABELS long nightly-seeds)
etcdd_e2e_test(NAME disk_stall_test TIMEOUT 1800 LABELS nightly-storage)
etcdd_e2e_test(NAME held_calls_test TIMEOUT 900 LABELS nightly-storage)
etcdd_e2e_test(NAME early_compaction_test TIMEOUT 600)
etcdd_e2e_test(NAME failpoint_test TIMEOUT 300 LABELS long)
etcdd_e2e_test(NAME kill_test WITH --rounds 40 TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME kill_test AS kill_slow TIMEOUT 600 LABELS nightly-seeds)
etcdd_e2e_test(NAME restart_test TIMEOUT 300 LABELS long nightly-seeds)
etcdd_e2e_test(NAME full_disk_test TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME allowance_test TIMEOUT 600 LABELS nightly-storage)
etcdd_e2e_test(NAME no_space_test TIMEOUT 1800 LABELS nightly-storage)
etcdd_e2e_test(NAME own_directory_test TIMEOUT 300)
etcdd_e2e_test(NAME snapshot_space_test TIMEOUT 300 LABELS nightly-storage)
etcdd_e2e_test(NAME volumes_test TIMEOUT 600 LABELS nightly-storage)

# recovery/
etcdd_e2e_test(NAME backup_test TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME damage_matrix_test TIMEOUT 300)
etcdd_e2e_test(NAME etcdutl_test TIMEOUT 60)
etcdd_e2e_test(NAME healing_test TIMEOUT 400 LABELS long nightly-seeds)
etcdd_e2e_test(NAME salvage_test TIMEOUT 200)
etcdd_e2e_test(NAME flipped_bit_test TIMEOUT 900 LABELS nightly-recovery)
etcdd_e2e_test(NAME restore_scripts_test TIMEOUT 1800 LABELS nightly-recovery)
etcdd_e2e_test(NAME backlog_test TIMEOUT 200)
etcdd_e2e_test(NAME full_member_backup_test TIMEOUT 300)
etcdd_e2e_test(NAME replay_mixed_test TIMEOUT 200)
etcdd_e2e_test(NAME shipping_test TIMEOUT 400)
etcdd_e2e_test(NAME shipping_chaos_test TIMEOUT 900 LABELS nightly-recovery)
etcdd_e2e_test(NAME damaged_backup_test TIMEOUT 300)
etcdd_e2e_test(NAME restore_settings_test TIMEOUT 300)
etcdd_e2e_test(NAME restore_test TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME dry_run_test TIMEOUT 600 LABELS nightly-recovery)
etcdd_e2e_test(NAME accidents_test TIMEOUT 600 LABELS nightly-recovery)
etcdd_e2e_test(NAME one_tool_test TIMEOUT 600 LABELS nightly-recovery)
etcdd_e2e_test(NAME undo_test TIMEOUT 300)
etcdd_e2e_test(NAME lost_writes_test TIMEOUT 300)
etcdd_e2e_test(NAME undo_kubernetes_test TIMEOUT 300)
etcdd_e2e_test(NAME recovery_test TIMEOUT 300)
etcdd_e2e_test(NAME repair_copies_test TIMEOUT 400 LABELS nightly-recovery)
etcdd_e2e_test(NAME repair_members_test TIMEOUT 600 LABELS long)
etcdd_e2e_test(NAME repair_mixed_test TIMEOUT 1800 LABELS nightly-recovery)

# stores/
etcdd_e2e_test(NAME s3_credentials_test TIMEOUT 300)
etcdd_e2e_test(NAME s3_faults_test TIMEOUT 300)
etcdd_e2e_test(NAME s3_programs_test TIMEOUT 300)
etcdd_e2e_test(NAME s3_server_test TIMEOUT 1800 LABELS nightly-recovery)

# memory/
etcdd_e2e_test(NAME memory_books_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME memory_capacity_test TIMEOUT 400)
etcdd_e2e_test(NAME memory_fill_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME memory_owners_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME many_lists_test TIMEOUT 300)
etcdd_e2e_test(NAME memory_reads_test TIMEOUT 400)
etcdd_e2e_test(NAME memory_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME memory_watch_test TIMEOUT 400)
etcdd_e2e_test(NAME memory_writes_test TIMEOUT 400)
etcdd_e2e_test(NAME memory_streams_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME memory_connections_test TIMEOUT 400 LABELS nightly-memory)
etcdd_e2e_test(NAME memory_process_test TIMEOUT 400 LABELS nightly-memory)

# doctor/
foreach(setup Init WholeList Kubeadm)
  string(TOLOWER ${setup} name)
  etcdd_e2e_test(NAME advice_test AS advice_${name} WITH ${setup}Test TIMEOUT 1800
                 LABELS nightly-doctor)
endforeach()
etcdd_e2e_test(NAME doctor_causes_test TIMEOUT 300 LABELS nightly-doctor)
etcdd_e2e_test(NAME doctor_disaster_test TIMEOUT 600 LABELS nightly-doctor)
etcdd_e2e_test(NAME doctor_faults_test TIMEOUT 600 LABELS nightly-doctor)
etcdd_e2e_test(NAME doctor_incidents_test TIMEOUT 900 LABELS nightly-doctor)
etcdd_e2e_test(NAME doctor_test TIMEOUT 300 LABELS nightly-doctor)

# daemon/
etcdd_e2e_test(NAME host_calls_test TIMEOUT 300)
etcdd_e2e_test(NAME host_namespace_test TIMEOUT 300)
etcdd_e2e_test(NAME lifecycle_test TIMEOUT 180)
etcdd_e2e_test(NAME log_permissions_test TIMEOUT 300)
etcdd_e2e_test(NAME monitoring_test TIMEOUT 60)
etcdd_e2e_test(NAME operation_test TIMEOUT 120)
etcdd_e2e_test(NAME repeated_flags_test TIMEOUT 1800 LABELS nightly-api)
etcdd_e2e_test(NAME stalled_files_test TIMEOUT 180)
etcdd_e2e_test(NAME threads_test TIMEOUT 900 LABELS nightly-api tsan)
etcdd_e2e_test(NAME messages_test TIMEOUT 180)
etcdd_e2e_test(NAME message_flags_test TIMEOUT 120)
etcdd_e2e_test(NAME tracing_test TIMEOUT 180 WITH OwnCollectorTest VariablesTest)
etcdd_e2e_test(NAME tracing_test AS tracing_long WITH RealCollectorTest TroubleTest TIMEOUT 1800
               LABELS nightly-api)

# releases/
etcdd_e2e_test(NAME clients_without_login_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME etcd_permissions_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME etcd_cluster_test TIMEOUT 200)
etcdd_e2e_test(NAME feature_level_etcd_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME feature_level_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME old_archive_test TIMEOUT 300 LABELS long)
etcdd_e2e_test(NAME live_change_test TIMEOUT 900 LABELS long)
etcdd_e2e_test(NAME migrate_cluster_test TIMEOUT 120)
etcdd_e2e_test(NAME mixed_chaos_test TIMEOUT 900 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_cluster_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_encodings_test TIMEOUT 1800 LABELS nightly-etcd WITH 3.5 3.6 3.7)
etcdd_e2e_test(NAME mixed_leader_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_log_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_requests_test TIMEOUT 1800 LABELS long nightly-seeds)
etcdd_e2e_test(NAME mixed_rules_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_upkeep_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME mixed_soak_test TIMEOUT 900 LABELS nightly-etcd)
etcdd_e2e_test(NAME newer_etcd_test TIMEOUT 900 LABELS nightly-etcd)
etcdd_e2e_test(NAME released_test TIMEOUT 180)
etcdd_e2e_test(NAME rollback_test TIMEOUT 600 LABELS nightly-etcd)
etcdd_e2e_test(NAME rolling_upgrade_test TIMEOUT 1800 LABELS long)
etcdd_e2e_test(NAME standby_upgrade_test TIMEOUT 1800 LABELS nightly-etcd)
etcdd_e2e_test(NAME take_over_refusals_test TIMEOUT 600 LABELS nightly-etcd)

# proxy/
etcdd_e2e_test(NAME grpc_proxy_chaos_test TIMEOUT 180 LABELS nightly-api)
etcdd_e2e_test(NAME grpc_proxy_test TIMEOUT 300)
etcdd_e2e_test(NAME grpc_proxy_outage_test TIMEOUT 300 LABELS nightly-api)
etcdd_e2e_test(NAME grpc_proxy_permissions_test TIMEOUT 180)
etcdd_e2e_test(NAME grpc_proxy_watch_test TIMEOUT 300)
etcdd_e2e_test(NAME tcp_gateway_test TIMEOUT 180)

# robustness/. CI's seeds kill, pause, cut off and replace members. A release has each fault.
etcdd_e2e_test(NAME robustness_test WITH --seeds 37,83,104 TIMEOUT 900 LABELS long)
etcdd_e2e_test(NAME robustness_test AS robustness_1_10 WITH --seeds 1-10 TIMEOUT 1800
               LABELS release-histories)
etcdd_e2e_test(NAME robustness_test AS robustness_11_20 WITH --seeds 11-20 TIMEOUT 1800
               LABELS release-histories)
etcdd_e2e_test(NAME robustness_test AS robustness_fresh_seeds WITH --count 60 TIMEOUT 2700
               LABELS nightly-robustness alone)
etcdd_e2e_test(NAME planted_faults_test TIMEOUT 900 LABELS nightly-robustness)

# manual/
etcdd_e2e_test(NAME local_cluster_test TIMEOUT 180 LABELS release-pages)
etcdd_e2e_test(NAME manual_test TIMEOUT 60)
etcdd_e2e_test(NAME reference_test TIMEOUT 180)
etcdd_e2e_test(NAME backup_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME by_hand_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME damage_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME install_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME kubernetes_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME membership_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME memory_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME migration_rules_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME operations_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME proxies_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME readme_test TIMEOUT 900 LABELS long)
etcdd_e2e_test(NAME security_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME sites_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME tls_cluster_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME troubleshooting_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME undo_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME upgrades_page_test TIMEOUT 900 LABELS release-pages)
etcdd_e2e_test(NAME data_directory_page_test TIMEOUT 900 LABELS release-pages)

# packaging/
etcdd_e2e_test(NAME compose_test TIMEOUT 1200 LABELS release-files docker)
etcdd_e2e_test(NAME disaster_test TIMEOUT 1200 LABELS nightly-containers docker)
etcdd_e2e_test(NAME hardening_test TIMEOUT 120)
etcdd_e2e_test(NAME image_test TIMEOUT 1200 LABELS release-files docker)
etcdd_e2e_test(NAME install_test TIMEOUT 60)
etcdd_e2e_test(NAME kubespray_test TIMEOUT 1200 LABELS nightly-containers)
etcdd_e2e_test(NAME lintian_test TIMEOUT 600 LABELS release-files)
etcdd_e2e_test(NAME package_test TIMEOUT 1200 LABELS release-files)
etcdd_e2e_test(NAME restore_over_ssh_test TIMEOUT 3600 LABELS nightly-containers alone)
etcdd_e2e_test(NAME switch_bed_test TIMEOUT 900 LABELS nightly-switch alone)
etcdd_e2e_test(NAME switch_test TIMEOUT 2700 LABELS nightly-switch alone)
etcdd_e2e_test(NAME adopted_test TIMEOUT 2700 LABELS nightly-adopted alone)
etcdd_e2e_test(NAME migration_page_test TIMEOUT 900 LABELS nightly-adopted alone)
etcdd_e2e_test(NAME switch_faults_test AS switch_faults_links WITH -k cut_link
               TIMEOUT 2700 LABELS nightly-switch-links alone)
etcdd_e2e_test(NAME switch_faults_test AS switch_faults_stops WITH -k ctrl_c -k reboot
               TIMEOUT 2700 LABELS nightly-switch-stops alone)
etcdd_e2e_test(NAME talos_test TIMEOUT 1200 LABELS nightly-containers docker)
etcdd_e2e_test(NAME tarball_test TIMEOUT 1200 LABELS release-files)
etcdd_e2e_test(NAME tarball_upgrade_test TIMEOUT 600 LABELS release-files)
etcdd_e2e_test(NAME tarball_build_test TIMEOUT 1200 LABELS nightly-containers)
etcdd_e2e_test(NAME libraries_test TIMEOUT 180 LABELS nightly-containers)
etcdd_e2e_test(NAME new_release_test TIMEOUT 600)
etcdd_e2e_test(NAME first_run_test TIMEOUT 120)
etcdd_e2e_test(NAME other_linux_test TIMEOUT 120)
etcdd_e2e_test(NAME version_test TIMEOUT 120)

# ../bench/faults/
etcdd_e2e_test(NAME ${PROJECT_SOURCE_DIR}/tests/bench/faults/broken_member_test.py
               AS broken_member_test TIMEOUT 900 LABELS nightly-storage)

# ../chart/
set(chart ${PROJECT_SOURCE_DIR}/tests/chart)
etcdd_e2e_test(NAME ${chart}/render_test.py AS chart_render TIMEOUT 1200 LABELS nightly-containers)
etcdd_e2e_test(NAME ${chart}/pods_test.py AS chart_pods TIMEOUT 1200
               LABELS nightly-containers docker)
etcdd_e2e_test(NAME ${chart}/cluster_test.py AS chart_slow TIMEOUT 3600 LABELS nightly-chart)

# Short tests once more, with the seed of the night.
foreach(name hostile_client damage_matrix)
  etcdd_e2e_test(NAME ${name}_test AS ${name}_fresh_seed TIMEOUT 300 LABELS nightly-seeds)
endforeach()

# The long forms.
etcdd_e2e_test(NAME doctor_disaster_test AS doctor_disaster_slow WITH --seeds 30 TIMEOUT 2700
  LABELS nightly-doctor)
etcdd_e2e_test(NAME doctor_quiet_test TIMEOUT 1200 LABELS nightly-speed alone)
etcdd_e2e_test(NAME doctor_faults_test AS doctor_faults_slow WITH --slow TIMEOUT 1800
               LABELS nightly-doctor)
etcdd_e2e_test(NAME kubernetes_page_test AS kubernetes_page_slow WITH FromEtcd370Test TIMEOUT 1800
               LABELS nightly-etcd)
etcdd_e2e_test(NAME live_change_test AS live_change_slow WITH --slow TIMEOUT 900
               LABELS nightly-seeds)
etcdd_e2e_test(NAME memory_capacity_test AS memory_capacity_slow WITH 512 2048 TIMEOUT 1800
               LABELS nightly-memory alone)
etcdd_e2e_test(NAME memory_fill_test AS memory_fill_slow WITH 1024 TIMEOUT 1800
               LABELS nightly-memory alone)
etcdd_e2e_test(NAME failover_test AS failover_slow WITH --slow TIMEOUT 1800 LABELS nightly-seeds)
etcdd_e2e_test(NAME sites_test AS sites_slow WITH --slow TIMEOUT 1800 LABELS nightly-speed alone)
etcdd_e2e_test(NAME shipping_chaos_test AS shipping_chaos_slow TIMEOUT 3600
               LABELS nightly-speed alone WITH --kills 50 --revisions 200 --lost-seconds 2)
etcdd_e2e_test(NAME failpoint_test AS failpoint_slow WITH --slow TIMEOUT 3600 LABELS nightly-seeds)

etcdd_core_suite(TESTS e2e_api_test e2e_cluster_test e2e_leader_change_test PROGRAMS etcdd)
