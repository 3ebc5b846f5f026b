# Reading the standard library, Abseil, protobuf and GoogleTest is the larger part of compiling a
# file; they are read once. A source includes what it uses all the same. The nightly part
# `includes` checks that.
option(ETCDD_PRECOMPILED "Precompile the headers that most sources include" ON)

set(precompiled
    <algorithm> <atomic> <chrono> <cstdint> <deque> <filesystem> <functional> <list> <map> <memory>
    <optional> <set> <string> <string_view> <thread> <utility> <vector>
    <absl/container/btree_map.h> <absl/container/flat_hash_map.h> <absl/container/flat_hash_set.h>
    <absl/functional/any_invocable.h> <absl/status/status.h> <absl/status/statusor.h>
    <absl/strings/str_cat.h> <absl/strings/str_format.h> <absl/strings/str_join.h>
    <absl/strings/str_replace.h> <absl/strings/str_split.h> <absl/synchronization/mutex.h>
    <absl/time/time.h> <absl/types/span.h> <google/protobuf/generated_message_bases.h>
    <google/protobuf/generated_message_reflection.h> <google/protobuf/message.h>
    <google/protobuf/wire_format.h>)
# clang loads only what a source needs. With g++, each precompiled header slows every source.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  list(APPEND precompiled <fstream> <future> <iostream> <random> <nlohmann/json.hpp>)
endif()

# clang's precompiled file holds absolute paths, so it differs between clones. For ccache to share
# the objects all the same, the option has a form whose path it rewrites, and a .sum file stands for
# the content. The headers in it still count: clang lists them as dependencies of each object.
if(CMAKE_CXX_COMPILER_ID STREQUAL Clang)
  set(CMAKE_CXX_COMPILE_OPTIONS_USE_PCH -include-pch <PCH_FILE>)
endif()

# etcdd_precompile(<target> [TEST]): the target shares the precompiled headers, those of tests too.
function(etcdd_precompile target)
  if(NOT ETCDD_PRECOMPILED)
    return()
  endif()
  set(name etcdd_precompiled)
  set(headers ${precompiled})
  if("TEST" IN_LIST ARGN)
    set(name etcdd_precompiled_test)
    list(APPEND headers <gmock/gmock.h> <gtest/gtest.h>)
  endif()
  if(NOT TARGET ${name})
    file(CONFIGURE OUTPUT ${CMAKE_BINARY_DIR}/${name}.cc CONTENT "")
    add_library(${name} OBJECT ${CMAKE_BINARY_DIR}/${name}.cc)
    target_compile_options(${name} PRIVATE ${ETCDD_WARNINGS})
    target_precompile_headers(${name} PRIVATE ${headers})
    file(CONFIGURE OUTPUT CMakeFiles/${name}.dir/cmake_pch.hxx.pch.sum CONTENT "${headers}")
    if(name STREQUAL etcdd_precompiled_test)
      target_link_libraries(${name} PRIVATE GTest::gmock GTest::gtest)  # for what they define
      target_compile_options(${name} PRIVATE ${ETCDD_TEST_CASE_OPTIONS})
    endif()
  endif()
  target_precompile_headers(${target} REUSE_FROM ${name})
endfunction()
