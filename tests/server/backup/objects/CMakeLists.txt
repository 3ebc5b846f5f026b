# Targets of tests/server/backup/objects/.
etcdd_library(NAME etcdd_memory_store
  SOURCES memory_store.cc HEADERS memory_store.h DEPENDS etcdd_objects)

etcdd_test(
  NAME objects_test
  SOURCES
    directory_store_test.cc
    encrypted_store_test.cc
    object_store_test.cc
    s3_test.cc
  DEPENDS
    etcdd_memory_store
    etcdd_objects
    etcdd_test_support)

# For tests/e2e/stores/.
etcdd_binary(NAME store_tool SOURCES store_tool.cc DEPENDS etcdd_objects)
