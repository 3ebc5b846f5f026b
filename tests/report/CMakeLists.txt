add_test(NAME report_test COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                  ${CMAKE_CURRENT_SOURCE_DIR}/report_test.py)
set_tests_properties(report_test PROPERTIES LABELS fast TIMEOUT 120)

# This folder is the last that has tests.
set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_SOURCE_DIR}/order.cmake)
