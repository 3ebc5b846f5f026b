# Targets of tests/ecosystem/: the programs that people run on etcd. See README.md there.

# ecosystem_test(NAME <script without .py> TIMEOUT seconds [FOR <its argument>] [IN_CI])
# IN_CI: the test has the label long, and `make deps-test` installs its packages. The others have
# the label ecosystem, install their own, and end with code 77 where they cannot.
function(ecosystem_test)
  cmake_parse_arguments(ARG "IN_CI" "NAME;TIMEOUT;FOR" "" ${ARGN})
  set(name ecosystem_${ARG_NAME})
  if(ARG_FOR)
    string(APPEND name _${ARG_FOR})
  endif()
  set(label ecosystem)
  if(ARG_IN_CI)
    set(label long)
  endif()
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                ${CMAKE_CURRENT_SOURCE_DIR}/${ARG_NAME}.py ${ARG_FOR})
  set_tests_properties(
    ${name} PROPERTIES ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>"
                                     LABELS ${label} SKIP_RETURN_CODE 77 TIMEOUT ${ARG_TIMEOUT})
endfunction()

ecosystem_test(NAME boltcheck_test TIMEOUT 300)
ecosystem_test(NAME browser_test TIMEOUT 600)
ecosystem_test(NAME control_plane_test TIMEOUT 2400)
ecosystem_test(NAME etcd_tools_test TIMEOUT 300)
ecosystem_test(NAME backup_check_test TIMEOUT 300)
ecosystem_test(NAME etcdutl_test TIMEOUT 300)
ecosystem_test(NAME go_test FOR client TIMEOUT 1200)
ecosystem_test(NAME go_test FOR kubernetes TIMEOUT 1200 IN_CI)
ecosystem_test(NAME kubeadm_test TIMEOUT 300 IN_CI)
ecosystem_test(NAME patroni_test TIMEOUT 900 IN_CI)
# It waits for minutes, so it starts first and not at the end of a run.
set_tests_properties(ecosystem_patroni_test PROPERTIES COST 1000)
ecosystem_test(NAME prometheus_test TIMEOUT 300)
ecosystem_test(NAME python_etcd3_test TIMEOUT 300)
ecosystem_test(NAME python_etcd3gw_test TIMEOUT 300)
ecosystem_test(NAME python_tooz_test TIMEOUT 300)
