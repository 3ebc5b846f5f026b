etcdd_test(NAME membership_test
  SOURCES cluster_version_test.cc etcd_release_test.cc membership_test.cc peer_identity_test.cc
    reconfig_check_test.cc listed_members_test.cc waiting_answers_test.cc meeting_test.cc
  DEPENDS etcdd_mem_backend etcdd_membership etcdd_backend)
