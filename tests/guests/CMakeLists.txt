# Tests on emulated machines. `make test-guests` builds what they install. See README.md.
foreach(name install service cluster arm64)
  add_test(NAME guests_${name}_test COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                            ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(guests_${name}_test PROPERTIES LABELS guests SKIP_RETURN_CODE 77
                                                      TIMEOUT 7200)
endforeach()
add_subdirectory(kubernetes)
