etcdd_test(NAME replay_test SOURCES replay_test.cc
  DEPENDS etcdd_backup_stream etcdd_fake_call etcdd_replay etcdd_test_support)
