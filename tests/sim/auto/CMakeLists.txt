# See README.md. It is apart from the simulator, since a restore links RocksDB.
etcdd_binary(NAME etcdd_auto_sim SOURCES accidents.cc fleet.cc main.cc sites.cc
  DEPENDS etcdd_backup etcdd_sim_cluster etcdd_cli11)

set(seeds 300)
if(CMAKE_CROSSCOMPILING OR ETCDD_SANITIZE)
  set(seeds 20)  # qemu is slow, and so is code that is not optimised
endif()
add_test(NAME sim_auto_seeds COMMAND etcdd_auto_sim --seeds=${seeds})
set_tests_properties(sim_auto_seeds PROPERTIES LABELS fast TIMEOUT 900)
math(EXPR seeds "${seeds} / 10")
add_test(NAME sim_sites_seeds COMMAND etcdd_auto_sim --sites --seeds=${seeds})
set_tests_properties(sim_sites_seeds PROPERTIES LABELS fast TIMEOUT 900)
etcdd_nightly_simulation(sim_auto_fresh_seeds simulators etcdd_auto_sim --seeds=4000)
etcdd_nightly_simulation(sim_sites_fresh_seeds simulators etcdd_auto_sim --sites --seeds=1000)
add_dependencies(fast_tests etcdd_auto_sim)

foreach(name any-token archive-ignored no-call-back removed-returns restored-as-founded
             silence-is-empty leftover-serves restore-founds dialled-consents force-always)
  add_test(NAME sim_auto_finds_${name}
           COMMAND python3 -B ../planted/plant.py ${PROJECT_BINARY_DIR} planted/${name}.patch
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(sim_auto_finds_${name} PROPERTIES LABELS nightly-planted TIMEOUT 900)
endforeach()
