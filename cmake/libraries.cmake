# Finds the libraries (ADR 0033). With ETCDD_STATIC on Debian 12, they are Debian 13's packages,
# which `make deps` unpacks into build/libraries. Every binary and test then contains them, and
# loads only glibc and libgcc. Otherwise they are the system's shared libraries.
#
# Static binaries are built on Debian 12, because a later glibc's headers ask for symbols that
# RHEL 9 lacks.
option(ETCDD_STATIC "On Debian 12, link Debian 13's libraries into the binaries" OFF)
# CMake remembers where it found each library, so a build folder cannot change their source.
# The Makefile reads this entry too. A folder of release 1.1.0 has found libraries, but no entry.
if(NOT nghttp2_FOUND)
  set(ETCDD_FIRST_STATIC ${ETCDD_STATIC} CACHE STRING "ETCDD_STATIC when the libraries were found")
endif()
if(NOT ETCDD_STATIC STREQUAL "${ETCDD_FIRST_STATIC}")
  message(FATAL_ERROR "This build folder has found other libraries. Run cmake again with --fresh.")
endif()
cmake_host_system_information(RESULT distribution QUERY DISTRIB_ID DISTRIB_VERSION_ID)
if(NOT distribution STREQUAL "debian;12")
  set(ETCDD_STATIC OFF)
endif()

find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
find_package(benchmark REQUIRED)

if(ETCDD_STATIC)
  string(REPLACE x86_64 amd64 architecture ${CMAKE_SYSTEM_PROCESSOR})
  string(REPLACE aarch64 arm64 architecture ${architecture})
  set(ETCDD_LIBRARIES ${PROJECT_SOURCE_DIR}/build/libraries/${architecture})
  if(NOT EXISTS ${ETCDD_LIBRARIES}/packages.json)
    message(FATAL_ERROR "Debian 13's libraries are not in ${ETCDD_LIBRARIES}. Run `make deps`.")
  endif()
  set(ETCDD_ARCHIVES ${ETCDD_LIBRARIES}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE})
  # Only there: the host may have Debian 12's versions of the same libraries.
  set(CMAKE_FIND_ROOT_PATH ${ETCDD_LIBRARIES})
  set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
  set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
  set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
  set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
  set(ENV{PKG_CONFIG_LIBDIR} ${ETCDD_ARCHIVES}/pkgconfig)
  set(ENV{PKG_CONFIG_PATH} "")
  include_directories(SYSTEM ${ETCDD_LIBRARIES}/usr/include
                      ${ETCDD_LIBRARIES}/usr/include/${CMAKE_LIBRARY_ARCHITECTURE})
  # As in CMakeLists.txt: __FILE__ must be the same with and without ccache.
  file(RELATIVE_PATH libraries_from_build ${PROJECT_BINARY_DIR} ${ETCDD_LIBRARIES})
  add_compile_options(-fmacro-prefix-map=${libraries_from_build}=
                      -fmacro-prefix-map=${ETCDD_LIBRARIES}=)
  # The shared libraries in that folder need Debian 13's glibc. No binary may look for them.
  set(CMAKE_SKIP_RPATH ON)
endif()

# etcdd_require_version(<library> <found version> <oldest version that works>)
function(etcdd_require_version library found oldest)
  if(found VERSION_LESS oldest)
    message(FATAL_ERROR
            "etcdd needs ${library} ${oldest} or later, but this system has ${found}. "
            "On Debian 12, run `make release` without STATIC=OFF: it downloads Debian 13's "
            "libraries. Or install a newer ${library}, name its prefix in CMAKE_PREFIX_PATH, and "
            "use an empty build folder.")
  endif()
endfunction()

find_package(OpenSSL REQUIRED)
etcdd_require_version(OpenSSL ${OPENSSL_VERSION} 3.5)
find_package(RocksDB REQUIRED)
etcdd_require_version(RocksDB ${RocksDB_VERSION} 9.10)
include(${CMAKE_CURRENT_LIST_DIR}/library_internals.cmake)
find_package(Protobuf REQUIRED)
find_package(absl REQUIRED)
find_package(spdlog REQUIRED)
set(Boost_USE_STATIC_LIBS ON)  # Context is 6 KB: packages and images need no library for it
find_package(Boost 1.81 REQUIRED COMPONENTS context)
find_package(CLI11 REQUIRED)
find_package(yaml-cpp REQUIRED)
find_package(ZLIB REQUIRED)
pkg_check_modules(nghttp2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
find_library(LZ4_LIBRARY lz4 REQUIRED)  # its pkg-config file asks for xxHash, which is not needed
pkg_check_modules(libzstd REQUIRED IMPORTED_TARGET libzstd)
find_package(GTest REQUIRED)
