# Tests on emulated machines. Each is a nightly part. See README.md.
foreach(name install service cluster arm64)
  add_test(NAME guests_${name}_test COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                            ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  set_tests_properties(guests_${name}_test PROPERTIES LABELS nightly-guests-${name}
                                                      SKIP_RETURN_CODE 77 TIMEOUT 3600)
endforeach()
add_subdirectory(kubernetes)
