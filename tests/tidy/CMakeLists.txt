# The house's linter as a test, and the linter's own tests.
add_test(NAME tidy COMMAND python3 -B tidy.py ${PROJECT_SOURCE_DIR}
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
add_test(NAME tidy_test COMMAND python3 -B -m unittest tidy_test
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(tidy tidy_test PROPERTIES LABELS fast TIMEOUT 300)

# `make test-unit` does not install the linters, so this test lacks the label `fast`.
add_test(NAME lint_test COMMAND python3 -B lint_test.py
         WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
set_tests_properties(lint_test PROPERTIES LABELS lint TIMEOUT 300)
