cmake_minimum_required(VERSION 3.25)
project(etcdd VERSION 1.5.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set_property(GLOBAL PROPERTY GLOBAL_DEPENDS_NO_CYCLES ON)

find_program(CCACHE ccache)
if(CCACHE)
  # Clones share their results. DEPEND: a miss does not run the preprocessor an extra time.
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1
      CCACHE_DEPEND=1 CCACHE_PCH_EXTSUM=1
      CCACHE_SLOPPINESS=locale,pch_defines,time_macros,include_file_mtime,include_file_ctime
      ${CCACHE})
endif()

set(ETCDD_WARNINGS -Wall -Wextra -Wshadow -Wconversion)
# Warnings differ between compilers, and some are false. They fail CI's build, and never a user's.
option(ETCDD_WERROR "Treat warnings as errors" OFF)
if(ETCDD_WERROR)
  list(APPEND ETCDD_WARNINGS -Werror)
endif()
# crc32c uses the hardware instruction; every x86-64 machine since 2008 has it.
if(CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|AMD64")
  add_compile_options(-msse4.2)
endif()

# g++ would collect its garbage from 128 MiB on, and read all precompiled headers each time.
add_compile_options($<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=393216>)

# __FILE__ is the same in every checkout, so two builds are identical. ccache turns the paths into
# relative ones. The last option that matches wins.
file(RELATIVE_PATH sources_from_build ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR}/)
foreach(prefix ${sources_from_build} ${PROJECT_SOURCE_DIR}/ ${PROJECT_BINARY_DIR}/)
  add_compile_options(-fmacro-prefix-map=${prefix}=)
endforeach()

include(cmake/sanitizers.cmake)
include(cmake/hardening.cmake)

include(cmake/libraries.cmake)
option(BUILD_TESTING "The tests as well" ON)
enable_testing()
include(cmake/precompiled.cmake)
include(cmake/etcdd.cmake)
include(cmake/version.cmake)
include(cmake/static.cmake)

# Bottom-up: a folder may depend only on folders listed above it.
add_subdirectory(server/base)
add_subdirectory(proto)
add_subdirectory(raft)
add_subdirectory(wal)
add_subdirectory(snap)
add_subdirectory(mvcc)
add_subdirectory(server)
add_subdirectory(cmd)
if(BUILD_TESTING)
  add_subdirectory(tests)
endif()
include(cmake/package.cmake)
