# Targets of tests/certificates/: etcdd's verdicts on certificates beside Go's. See README.md there.
etcdd_binary(NAME certificate_verdicts SOURCES verdicts.cc DEPENDS etcdd_tls)
if(NOT CMAKE_CROSSCOMPILING)
  add_test(NAME certificates_against_go
           COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/compare.sh $<TARGET_FILE:certificate_verdicts>)
  # 77: no Go, or an old one.
  set_tests_properties(certificates_against_go PROPERTIES LABELS nightly-api RUN_SERIAL ON
                                                          TIMEOUT 600)
  add_dependencies(process_tests certificate_verdicts)
endif()
