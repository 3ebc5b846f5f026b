# Targets of tests/ecosystem/: the programs that people run on etcd. See README.md there.

# ecosystem_test(NAME <script without .py> TIMEOUT seconds [FOR <its argument>] [TIER <label>])
# The default tier is the nightly part `ecosystem`. A nightly test may install packages and compile
# Go, so it runs alone.
function(ecosystem_test)
  cmake_parse_arguments(ARG "" "NAME;TIMEOUT;FOR;TIER" "" ${ARGN})
  set(name ecosystem_${ARG_NAME})
  if(ARG_FOR)
    string(APPEND name _${ARG_FOR})
  endif()
  if(NOT ARG_TIER)
    set(ARG_TIER nightly-ecosystem)
  endif()
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
                                ${CMAKE_CURRENT_SOURCE_DIR}/${ARG_NAME}.py ${ARG_FOR})
  set_tests_properties(
    ${name} PROPERTIES ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>"
                       LABELS "e2e;${ARG_TIER}" SKIP_RETURN_CODE 77 TIMEOUT ${ARG_TIMEOUT})
  if(ARG_TIER MATCHES nightly)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL ON)
  endif()
endfunction()

ecosystem_test(NAME boltcheck_test TIMEOUT 300)
ecosystem_test(NAME browser_test TIMEOUT 600)
ecosystem_test(NAME control_plane_test TIMEOUT 2400 TIER nightly-control-plane)
ecosystem_test(NAME etcd_tools_test TIMEOUT 300)
ecosystem_test(NAME backup_check_test TIMEOUT 300)
ecosystem_test(NAME etcdutl_test TIMEOUT 300)
ecosystem_test(NAME go_test FOR client TIMEOUT 1200)
ecosystem_test(NAME go_test FOR kubernetes TIMEOUT 1200)
ecosystem_test(NAME kubeadm_test TIMEOUT 300 TIER long)
ecosystem_test(NAME patroni_test TIMEOUT 900)
ecosystem_test(NAME prometheus_test TIMEOUT 300)
ecosystem_test(NAME python_etcd3_test TIMEOUT 300)
ecosystem_test(NAME python_etcd3gw_test TIMEOUT 300)
ecosystem_test(NAME python_tooz_test TIMEOUT 300)
ecosystem_test(NAME security_recipes_test TIMEOUT 900)

foreach(server etcd etcdd)
  set(name kubernetes_conformance_${server})
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/e2e/run.py
           ${CMAKE_CURRENT_SOURCE_DIR}/kubernetes/conformance_test.py -k ${server}_with)
  set_tests_properties(${name} PROPERTIES ENVIRONMENT "ETCDD_BINARY=$<TARGET_FILE:etcdd>"
                       LABELS nightly-kubernetes-${server} TIMEOUT 3600)
endforeach()
