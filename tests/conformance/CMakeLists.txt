etcdd_test(NAME conformance_test SOURCES proto_conformance_test.cc
           DEPENDS etcdd_proto absl::strings)

# That rules.md and requests.md name tests that exist.
add_test(NAME rules_check COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/rules_check.py)
set_tests_properties(rules_check PROPERTIES LABELS fast TIMEOUT 60)

# Tests in Python on running servers; see README.md. They need Debian's interpreter for its grpcio
# and python3-etcd3, and tell ctest themselves when etcd is not there to compare with.
function(conformance_script name script timeout)
  add_test(NAME ${name}
           COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${script}
                   --etcdd $<TARGET_FILE:etcdd> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS conformance SKIP_RETURN_CODE 77
                       TIMEOUT ${timeout})
endfunction()
conformance_script(differential_test differential.py 600 --seeds 10 --requests 500)
conformance_script(auth_differential_test auth_differential.py 300 --seeds 20)
conformance_script(members_differential_test members_differential.py 300 --seeds 10)
conformance_script(error_vectors_test error_vectors.py 300)
conformance_script(hash_vectors_test hash_vectors.py 600)
conformance_script(client_library_test client_library.py 120)
conformance_script(standby_differential_test differential.py 300 --standby --seeds 2)
conformance_script(standby_auth_differential_test auth_differential.py 300 --standby --seeds 3)
conformance_script(standby_client_library_test client_library.py 120 --standby)
set_property(TEST differential_test auth_differential_test members_differential_test
             APPEND PROPERTY LABELS long nightly-seeds)
set_property(TEST standby_differential_test standby_auth_differential_test
                  standby_client_library_test
             APPEND PROPERTY LABELS nightly-api)

etcdd_core_suite(TESTS error_vectors_test hash_vectors_test PROGRAMS etcdd)
