etcdd_test(NAME health_report_test SOURCES remedies_test.cc report_test.cc DEPENDS etcdd_health)
