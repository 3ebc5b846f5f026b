# Targets of tests/mvcc/.
etcdd_library(NAME etcdd_mem_backend
  SOURCES mem_backend.cc plain_backend.cc HEADERS mem_backend.h plain_backend.h
  DEPENDS etcdd_backend)

etcdd_test(NAME backend_test
  SOURCES backend_test.cc
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_rocks_backend absl::strings)
etcdd_test(NAME rocks_backend_test
  SOURCES rocks_backend_test.cc rocks_options_test.cc cleanup_plan_test.cc loaded_size_test.cc
  DEPENDS etcdd_backend etcdd_rocks_backend etcdd_test_support absl::strings
          RocksDB::rocksdb-shared)
if(ETCDD_MUTEX_SAFE_FILES)
  target_sources(rocks_backend_test PRIVATE rocks_mutex_files_test.cc)
else()
  target_sources(etcdd_mutex_files PRIVATE rocks_mutex_files_test.cc)
endif()
# The test counts the bytes that reach base::Crc32c.
target_link_options(rocks_backend_test PRIVATE
  LINKER:--wrap=_ZN5etcdd4base6Crc32cEjSt17basic_string_viewIcSt11char_traitsIcEE)
etcdd_test(NAME rescue_test
  SOURCES rescue_test.cc
  DEPENDS etcdd_backend etcdd_rocks_backend etcdd_test_support absl::strings)
etcdd_test(NAME image_test
  SOURCES image_test.cc
  DEPENDS etcdd_mem_backend etcdd_backend etcdd_rocks_backend etcdd_test_support absl::strings)

# etcd's database files.
etcdd_library(NAME etcdd_bolt_fixture HEADERS bolt_fixture.h
  DEPENDS etcdd_bolt etcdd_backend)
etcdd_test(NAME bolt_test
  SOURCES bolt_test.cc
  DEPENDS etcdd_mem_backend etcdd_bolt_fixture etcdd_mvcc absl::str_format absl::strings)
etcdd_test(NAME buckets_test
  SOURCES buckets_test.cc
  DEPENDS etcdd_mem_backend etcdd_bolt_fixture etcdd_mvcc etcdd_rocks_backend etcdd_test_support
          absl::strings)

# The store: index, transactions, reads, compaction, hashes.
etcdd_test(NAME mvcc_store_test
  SOURCES store_test.cc compaction_test.cc hash_kv_test.cc record_facts_test.cc tree_index_test.cc
          store_threads_test.cc cancelled_range_test.cc later_read_test.cc index_load_test.cc
          read_budget_test.cc gathered_pairs_test.cc deletion_test.cc page_counts_test.cc
          compaction_cost_test.cc
  DEPENDS etcdd_mem_backend etcdd_mvcc etcdd_backend absl::str_format)
etcdd_test(OPTIMISED NAME mvcc_store_property_test
  SOURCES store_property_test.cc store_model.cc
  DEPENDS etcdd_mem_backend etcdd_mvcc etcdd_backend etcdd_rocks_backend etcdd_test_support
  TIMEOUT 900)
add_test(NAME mvcc_store_model_fresh_seeds COMMAND mvcc_store_property_test)
set_tests_properties(mvcc_store_model_fresh_seeds PROPERTIES LABELS nightly-simulators TIMEOUT 900)
foreach(seed 1 2 3)
  add_test(NAME mvcc_store_model_seed_${seed} COMMAND mvcc_store_property_test)
  set_tests_properties(mvcc_store_model_seed_${seed}
    PROPERTIES ENVIRONMENT ETCDD_MVCC_SEED=${seed} TIMEOUT 300)
  etcdd_core_suite(TESTS mvcc_store_model_seed_${seed} PROGRAMS mvcc_store_property_test)
endforeach()

etcdd_library(NAME etcdd_index_without_sizes HEADERS index_without_sizes.h DEPENDS etcdd_mvcc)
etcdd_test(NAME mvcc_usage_test
  SOURCES usage_test.cc
  DEPENDS etcdd_mem_backend etcdd_index_without_sizes etcdd_mvcc etcdd_backend absl::strings)

etcdd_test(NAME disposal_test
  SOURCES disposal_test.cc
  DEPENDS etcdd_mem_backend etcdd_watch etcdd_mvcc etcdd_backend etcdd_heap_use absl::strings)

etcdd_test(NAME interval_tree_test
  SOURCES interval_tree_test.cc
  DEPENDS etcdd_watch)

etcdd_test(NAME watch_hub_test
  SOURCES watch_hub_test.cc watch_catch_up_test.cc watch_memory_test.cc watch_store_test.cc
  DEPENDS etcdd_mem_backend etcdd_watch etcdd_proto etcdd_test_support absl::strings)

etcdd_test(NAME watch_model_test
  SOURCES watch_model_test.cc
  DEPENDS etcdd_mem_backend etcdd_watch etcdd_proto etcdd_test_support absl::strings)

etcdd_test(NAME huge_pages_test SOURCES huge_pages_test.cc DEPENDS etcdd_mvcc)
if(NOT ETCDD_SANITIZE)
  target_link_libraries(huge_pages_test PRIVATE PkgConfig::jemalloc)
endif()

etcdd_core_suite(TESTS mvcc_store_test rocks_backend_test watch_hub_test)
