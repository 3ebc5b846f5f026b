# Targets of tests/sim/backup/; see README.md there. They are apart from the simulator, since a
# replay links RocksDB and a store links libcurl.
etcdd_library(NAME etcdd_sim_archiver SOURCES sim_archiver.cc HEADERS sim_archiver.h
  DEPENDS etcdd_memory_store etcdd_replay etcdd_shipping etcdd_sim_cluster)
etcdd_test(NAME sim_backup_test SOURCES scenarios_test.cc ../scenario.cc DEPENDS etcdd_sim_archiver)
etcdd_binary(NAME etcdd_backup_sim SOURCES accidents.cc main.cc restore_checker.cc site.cc
  DEPENDS etcdd_backup etcdd_sim_archiver etcdd_cli11)

set(seeds 100)
if(CMAKE_CROSSCOMPILING OR ETCDD_SANITIZE)
  set(seeds 3)  # qemu is slow, and so is code that is not optimised
endif()
add_test(NAME sim_backup_seeds COMMAND etcdd_backup_sim --seeds=${seeds})
set_tests_properties(sim_backup_seeds PROPERTIES LABELS fast TIMEOUT 900)
add_dependencies(fast_tests etcdd_backup_sim)
etcdd_nightly_simulation(sim_backup_fresh_seeds simulators etcdd_backup_sim --seeds=1000)

foreach(name backlog-dropped clock-step copy-continues log-not-read newest-timeline other-key)
  add_test(NAME sim_backup_finds_${name}
           COMMAND python3 -B ../planted/plant.py ${PROJECT_BINARY_DIR} planted/${name}.patch
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(sim_backup_finds_${name} PROPERTIES LABELS nightly-planted TIMEOUT 900)
endforeach()
