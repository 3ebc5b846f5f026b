# See README.md. It is apart from the simulator, since a restore links RocksDB.
etcdd_binary(NAME etcdd_operator_sim
  SOURCES advice_follower.cc checker.cc combination.cc commands.cc enumeration.cc incident.cc
          incident_checker.cc machines.cc main.cc operator.cc steps.cc
  DEPENDS etcdd_backup etcdd_sim_archiver etcdd_cli11)
add_dependencies(fast_tests etcdd_operator_sim)

# Each of these has shown a fault.
add_test(NAME sim_operator_stories COMMAND etcdd_operator_sim --story
  "sites: cut m0, write, failover m0"
  "standbys: cut m2, prepare m2, write, start m2"
  "no-archive: stop all, prepare m2, start m0, write, stop m0, wait, start m2"
  "standbys: stop all, failover m1, stop m1, overrule m2"
  "standbys: stop all, failover m2, empty m2"
  "standbys: stop all, failover m2, start m0, stop all, start m0"
  "standbys: cut m2, write, overrule m2"
  "no-archive: stop m0, failover m2, stop all, failover m1"
  "no-archive: stop all, failover m2, stop m2, failover m1, start m2"
  "no-archive: stop all, failover m2, start m0, stop all, empty m1, empty m2"
  "growing: alone m2"
  "standbys: rewind, write, rewind"
  "sites: cut m1, rewind, stop main, failover m2"
  "sites: image, write, rollback"
  "voters: alone m2, stop all, failover m0, start m2, start m2, advice"
  "growing: stop m0, alone m1, write, stop m1, start m0, pause m0, list m1")

set(search --depth=1 --seeds=500)
if(CMAKE_CROSSCOMPILING OR ETCDD_SANITIZE)
  set(search --seeds=20)  # qemu is slow, and so is code that is not optimised
endif()
add_test(NAME sim_operator_seeds COMMAND etcdd_operator_sim ${search})
set_tests_properties(sim_operator_stories sim_operator_seeds PROPERTIES LABELS fast TIMEOUT 900)
etcdd_nightly_simulation(sim_operator_fresh_seeds stories etcdd_operator_sim
                         --depth=2 --seeds=20000)

# 17 has no factor in common with the numbers of fates and orders, so the part has some of each.
set(shards 17)
if(CMAKE_CROSSCOMPILING OR ETCDD_SANITIZE)
  set(shards 401)
endif()
add_test(NAME sim_operator_combinations
         COMMAND etcdd_operator_sim --combinations --shards=${shards})
set_tests_properties(sim_operator_combinations PROPERTIES LABELS fast TIMEOUT 900)
etcdd_nightly_simulation(sim_operator_all_combinations stories etcdd_operator_sim --combinations)

foreach(name empty-serves restore-yields stranger-stops)
  add_test(NAME sim_operator_finds_${name}
           COMMAND python3 -B ../planted/plant.py ${PROJECT_BINARY_DIR} planted/${name}.patch
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(sim_operator_finds_${name} PROPERTIES LABELS nightly-planted TIMEOUT 1800)
endforeach()
