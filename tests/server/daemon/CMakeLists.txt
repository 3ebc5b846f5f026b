etcdd_test(NAME start_line_test SOURCES start_line_test.cc DEPENDS etcdd_daemon)
etcdd_test(NAME recent_events_test SOURCES recent_events_test.cc DEPENDS etcdd_process_health)
