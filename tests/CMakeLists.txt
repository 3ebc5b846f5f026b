# Optimising GoogleTest's macros takes far longer than running them. The product's libraries, which
# the cases call, are the ones that ship.
set(ETCDD_TEST_CASE_OPTIONS -O0 -g0)
if(ETCDD_SANITIZE)
  set(ETCDD_TEST_CASE_OPTIONS)
endif()

# GoogleTest's macros take much memory.
set(ETCDD_JOINED_MAX 8)

# The default linker needs seconds for each of the hundred test programs with static libraries.
find_program(MOLD ld.mold)
if(MOLD AND ETCDD_STATIC AND NOT CMAKE_CROSSCOMPILING)
  add_link_options(-fuse-ld=mold)
endif()

add_subdirectory(support)
add_subdirectory(raft)
add_subdirectory(wal)
add_subdirectory(snap)
add_subdirectory(mvcc)
add_subdirectory(server)
add_subdirectory(cmd)
add_subdirectory(sim)
add_subdirectory(conformance)
add_subdirectory(certificates)
add_subdirectory(faulty_disk)
add_subdirectory(slow_clock)
add_subdirectory(failpoints)
add_subdirectory(e2e)
add_subdirectory(ecosystem)
add_subdirectory(guests)
add_subdirectory(fuzz)
add_subdirectory(bench)
add_subdirectory(tidy)
add_subdirectory(report)
