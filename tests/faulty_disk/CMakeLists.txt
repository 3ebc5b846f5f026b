add_library(faulty_disk MODULE calls.cc synced_tree.cc)
target_include_directories(faulty_disk PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_options(faulty_disk PRIVATE ${ETCDD_WARNINGS} -U_FORTIFY_SOURCE)
target_link_libraries(faulty_disk PRIVATE ${CMAKE_DL_LIBS})
