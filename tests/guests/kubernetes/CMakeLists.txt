# Tests with a real kubelet. See README.md.
foreach(name static_pod chart)
  add_test(NAME guests_${name}_test COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                            ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(
    guests_${name}_test
    PROPERTIES LABELS nightly-guests-${name} SKIP_RETURN_CODE 77 TIMEOUT 3600 ENVIRONMENT
               "ETCDD_BINARY=$<TARGET_FILE:etcdd>;ETCDDUTL_BINARY=$<TARGET_FILE:etcddutl>")
endforeach()
