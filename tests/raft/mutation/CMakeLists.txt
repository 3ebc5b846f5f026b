# See README.md there.
add_test(NAME raft_mutation_check COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/mutate.py check)
set_tests_properties(raft_mutation_check PROPERTIES LABELS fast TIMEOUT 60)
add_test(NAME raft_mutation COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/mutate.py run
                                    --build ${PROJECT_BINARY_DIR} --resume)
set_tests_properties(raft_mutation PROPERTIES LABELS nightly-mutation TIMEOUT 3300)
