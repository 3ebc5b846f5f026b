# The two functions every folder uses: one library per folder, one test binary per test folder.
# Sources and headers are listed, never globbed; DEPENDS are the only include directions allowed.

option(ETCDD_JOINED "Compile the sources of a target together, in a third of the time" OFF)
# More would shorten the first build, but an edit would take longer, and a compiler more memory.
set(ETCDD_JOINED_MAX 16)

# etcdd_join(<out> <target> <sources...>): files that include the sources, in groups. They name
# them from the project's root, so that ccache knows them again in another checkout (the files of
# CMAKE_UNITY_BUILD hold absolute paths). A source with SKIP_UNITY_BUILD_INCLUSION stays apart.
function(etcdd_join out target)
  set(result)
  set(includes)
  foreach(source IN LISTS ARGN)
    get_source_file_property(apart "${source}" SKIP_UNITY_BUILD_INCLUSION)
    if(NOT ETCDD_JOINED OR apart OR IS_ABSOLUTE "${source}" OR source MATCHES "\\.h$")
      list(APPEND result "${source}")
    else()
      file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${source})
      list(APPEND includes "#include \"${path}\"")
    endif()
  endforeach()
  list(LENGTH includes count)
  set(begin 0)
  while(begin LESS count)
    list(SUBLIST includes ${begin} ${ETCDD_JOINED_MAX} batch)
    list(JOIN batch "\n" content)
    set(file ${CMAKE_CURRENT_BINARY_DIR}/${target}_${begin}.cc)
    file(CONFIGURE OUTPUT ${file} CONTENT "${content}\n" @ONLY)
    list(APPEND result ${file})
    math(EXPR begin "${begin} + ${ETCDD_JOINED_MAX}")
  endwhile()
  set(${out} ${result} PARENT_SCOPE)
endfunction()

# etcdd_library(NAME <target> SOURCES ... HEADERS ... DEPENDS ... [PRIVATE_DEPENDS ...])
function(etcdd_library)
  cmake_parse_arguments(ARG "" "NAME" "SOURCES;HEADERS;DEPENDS;PRIVATE_DEPENDS" ${ARGN})
  if(ARG_SOURCES)
    etcdd_join(sources ${ARG_NAME} ${ARG_SOURCES})
    add_library(${ARG_NAME} STATIC ${sources})
    target_include_directories(${ARG_NAME} PUBLIC ${PROJECT_SOURCE_DIR})
    target_link_libraries(${ARG_NAME} PUBLIC ${ARG_DEPENDS} PRIVATE ${ARG_PRIVATE_DEPENDS})
    target_compile_options(${ARG_NAME} PRIVATE ${ETCDD_WARNINGS})
    etcdd_precompile(${ARG_NAME})
  else()
    add_library(${ARG_NAME} INTERFACE)
    target_include_directories(${ARG_NAME} INTERFACE ${PROJECT_SOURCE_DIR})
    target_link_libraries(${ARG_NAME} INTERFACE ${ARG_DEPENDS})
  endif()
  if(ARG_HEADERS)
    if(ARG_SOURCES)
      set(scope PUBLIC)
    else()
      set(scope INTERFACE)
    endif()
    target_sources(${ARG_NAME} ${scope} FILE_SET HEADERS BASE_DIRS ${PROJECT_SOURCE_DIR}
                   FILES ${ARG_HEADERS})
  endif()
endfunction()

# etcdd_binary(NAME <target> SOURCES ... DEPENDS ... [OPTIMISED])
# OPTIMISED is for test cases that take longer to run without optimisation than to optimise.
function(etcdd_binary)
  cmake_parse_arguments(ARG "OPTIMISED" "NAME" "SOURCES;DEPENDS" ${ARGN})
  etcdd_join(sources ${ARG_NAME} ${ARG_SOURCES})
  add_executable(${ARG_NAME} ${sources})
  target_include_directories(${ARG_NAME} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${ARG_NAME} PRIVATE ${ARG_DEPENDS})
  etcdd_link_statically(${ARG_NAME})
  if(ETCDD_SANITIZE MATCHES "address")
    target_link_libraries(${ARG_NAME} PRIVATE etcdd_asan_options)
  endif()
  target_compile_options(${ARG_NAME} PRIVATE ${ETCDD_WARNINGS})
  if(ARG_OPTIMISED AND ETCDD_TEST_CASE_OPTIONS)
    target_compile_options(${ARG_NAME} PRIVATE -O1)
  elseif(GTest::gtest_main IN_LIST ARG_DEPENDS OR GTest::gtest IN_LIST ARG_DEPENDS)
    target_compile_options(${ARG_NAME} PRIVATE ${ETCDD_TEST_CASE_OPTIONS})
    etcdd_precompile(${ARG_NAME} TEST)
  else()
    etcdd_precompile(${ARG_NAME})
  endif()
endfunction()

# The programs that the tests with the label `fast` run.
add_custom_target(fast_tests)
# The programs that the tests of processes run.
add_custom_target(process_tests)
# The programs that the tests with the label `core` run.
add_custom_target(core_tests)

# etcdd_core_suite(TESTS ... [PROGRAMS ...]): puts these tests of the present folder into
# `make test`. PROGRAMS are what they run, beside a program with a test's own name.
function(etcdd_core_suite)
  cmake_parse_arguments(ARG "" "" "TESTS;PROGRAMS" ${ARGN})
  set_property(TEST ${ARG_TESTS} APPEND PROPERTY LABELS core)
  foreach(name IN LISTS ARG_TESTS)
    if(TARGET ${name})
      list(APPEND ARG_PROGRAMS ${name})
    endif()
  endforeach()
  add_dependencies(core_tests ${ARG_PROGRAMS})
endfunction()

# etcdd_test([OPTIMISED] NAME <target> SOURCES ... DEPENDS ... [LABELS ...] [TIMEOUT seconds])
# A GoogleTest binary with gtest's own main, run by ctest as one test.
function(etcdd_test)
  cmake_parse_arguments(ARG "" "NAME;TIMEOUT" "SOURCES;DEPENDS;LABELS" ${ARGN})
  etcdd_binary(${ARG_UNPARSED_ARGUMENTS} NAME ${ARG_NAME} SOURCES ${ARG_SOURCES}
               DEPENDS ${ARG_DEPENDS} GTest::gmock GTest::gtest_main)
  add_test(NAME ${ARG_NAME} COMMAND ${ARG_NAME} WORKING_DIRECTORY ${PROJECT_SOURCE_DIR})
  if(NOT ARG_LABELS)
    set(ARG_LABELS fast)
    add_dependencies(fast_tests ${ARG_NAME})
  elseif(ARG_LABELS MATCHES "e2e|conformance")
    add_dependencies(process_tests ${ARG_NAME})
  endif()
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 300)
  endif()
  if(ETCDD_SANITIZE OR CMAKE_CROSSCOMPILING)
    math(EXPR ARG_TIMEOUT "4 * ${ARG_TIMEOUT}")
  endif()
  set_tests_properties(${ARG_NAME} PROPERTIES LABELS "${ARG_LABELS}" TIMEOUT ${ARG_TIMEOUT})
  # No test may ask the machine's metadata service or its container's agent.
  set_property(TEST ${ARG_NAME} PROPERTY ENVIRONMENT_MODIFICATION
               AWS_EC2_METADATA_DISABLED=set:true AWS_CONTAINER_CREDENTIALS_FULL_URI=unset:
               AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=unset:)
endfunction()

# etcdd_nightly_simulation(<test> <part> <simulator> <arguments...>): begins at the seed of the run.
function(etcdd_nightly_simulation name part simulator)
  add_test(NAME ${name} COMMAND sh -c [[exec "$0" "$@" --seed="${ETCDD_SEED:-1}"]]
                                $<TARGET_FILE:${simulator}> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS nightly-${part} TIMEOUT 2700)
endfunction()
