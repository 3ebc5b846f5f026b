# A member without network and threads, and the parts it is made of.
etcdd_library(NAME etcdd_member_fixture
  SOURCES member_fixture.cc
  HEADERS member_fixture.h recording_transport.h
  DEPENDS etcdd_mem_backend etcdd_member etcdd_backend etcdd_proto etcdd_test_support
          etcdd_wal)
etcdd_test(NAME server_test
  SOURCES
    apply_loop_test.cc
    bcrypt_queue_test.cc
    cold_read_test.cc
    etcd_server_test.cc
    external_consensus_test.cc
    feature_level_test.cc
    follower_test.cc
    held_entries_test.cc
    index_guard_test.cc
    leader_test.cc
    log_limits_test.cc
    log_rules_test.cc
    long_changes_test.cc
    long_txn_test.cc
    reader_test.cc
    slow_disk_test.cc
    write_costs_test.cc
  DEPENDS etcdd_backup_stream etcdd_member_fixture etcdd_whole_log)
etcdd_test(NAME no_space_alarm_test SOURCES no_space_alarm_test.cc DEPENDS etcdd_member_fixture)
etcdd_test(NAME deferred_delete_test SOURCES deferred_delete_test.cc DEPENDS etcdd_member_fixture)
etcdd_test(NAME prefix_quotas_test SOURCES prefix_quotas_test.cc
  DEPENDS etcdd_index_without_sizes etcdd_member_fixture)
etcdd_test(NAME memory_admission_test SOURCES parse_admission_test.cc read_admission_test.cc
  DEPENDS etcdd_member etcdd_test_support)
etcdd_test(NAME disk_plan_test SOURCES disk_plan_test.cc DEPENDS etcdd_member)
# The parts of a member, each without the rest.
etcdd_test(NAME member_parts_test
  SOURCES leadership_test.cc leases_test.cc members_test.cc stall_watch_test.cc users_test.cc
          leader_priority_test.cc serving_rules_test.cc versions_test.cc
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_member etcdd_proto etcdd_test_support)

etcdd_core_suite(TESTS disk_plan_test member_parts_test memory_admission_test server_test)
