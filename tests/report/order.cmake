# ctest reads this after all tests are known. The longest programs start first: at the end of a run,
# they would leave processors idle.
file(STRINGS ${CMAKE_CURRENT_LIST_DIR}/durations.tsv rows)
foreach(row IN LISTS rows)
  if(row MATCHES "^(.+)\t([0-9]+)$")
    set_tests_properties(${CMAKE_MATCH_1} PROPERTIES COST ${CMAKE_MATCH_2})
  endif()
endforeach()
