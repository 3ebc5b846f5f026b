etcdd_test(NAME health_report_test SOURCES report_test.cc DEPENDS etcdd_health)
