etcdd_test(NAME start_test
  SOURCES applied_revision_test.cc bootstrap_test.cc cluster_release_test.cc join_test.cc
          peer_survey_test.cc
  DEPENDS etcdd_backup_stream etcdd_member_fixture)
