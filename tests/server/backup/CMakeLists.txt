etcdd_test(NAME backup_test SOURCES backup_test.cc etcd_members_test.cc replace_member_test.cc
  DEPENDS etcdd_backend_disks etcdd_backup etcdd_bolt_fixture etcdd_member etcdd_mvcc
    etcdd_test_support)
