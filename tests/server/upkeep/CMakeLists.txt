etcdd_test(NAME upkeep_test SOURCES auto_compactor_test.cc corruption_checker_test.cc
  defragmenter_test.cc history_plan_test.cc history_samples_test.cc
  DEPENDS etcdd_member_fixture)
