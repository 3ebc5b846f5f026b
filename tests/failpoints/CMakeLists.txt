# Object files, since a weak reference takes nothing out of a static library.
add_library(etcdd_failpoint_table OBJECT table.cc)
target_link_libraries(etcdd_failpoint_table PUBLIC etcdd_base)
target_compile_options(etcdd_failpoint_table PRIVATE ${ETCDD_WARNINGS})

# The objects and libraries of etcdd itself, and the failpoints.
get_target_property(libraries etcdd LINK_LIBRARIES)
etcdd_binary(NAME etcdd_with_failpoints SOURCES server.cc
             DEPENDS etcdd_failpoint_table etcdd_http etcdd_net ${libraries})
target_sources(etcdd_with_failpoints PRIVATE $<TARGET_OBJECTS:etcdd>)
set_target_properties(etcdd_with_failpoints PROPERTIES OUTPUT_NAME etcdd)

etcdd_test(NAME failpoint_table_test SOURCES table_test.cc DEPENDS etcdd_failpoint_table)
if(NOT CMAKE_CROSSCOMPILING)
  set_property(TEST failpoint_table_test PROPERTY ENVIRONMENT GTEST_DEATH_TEST_STYLE=threadsafe)
endif()
