# The binaries that ship contain their libraries, and load only glibc and libgcc. They are built on
# Debian 12, because a later glibc's headers ask for symbols that RHEL 9 lacks. Elsewhere, and with
# sanitizers, they load the system's libraries, as the unit tests always do.
option(ETCDD_STATIC "On Debian 12, link the libraries into the binaries" ON)
cmake_host_system_information(RESULT distribution QUERY DISTRIB_ID DISTRIB_VERSION_ID)
if(ETCDD_SANITIZE OR NOT distribution STREQUAL "debian;12")
  set(ETCDD_STATIC OFF)
endif()

# etcdd_link_statically(<target>): also writes <binary>.map, which names the archives in it.
function(etcdd_link_statically target)
  if(NOT ETCDD_STATIC)
    return()
  endif()
  set(launcher ${PROJECT_SOURCE_DIR}/cmake/link_statically.sh)
  # An updated archive has the time of its package, which may be older than the binary.
  set_target_properties(${target} PROPERTIES CXX_LINKER_LAUNCHER "${launcher};${CMAKE_OBJCOPY}"
                                             LINK_DEPENDS "${launcher};/var/lib/dpkg/status")
  target_link_libraries(${target} PRIVATE etcdd_old_glibc)
endfunction()
