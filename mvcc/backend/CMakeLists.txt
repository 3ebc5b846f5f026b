# Targets of mvcc/backend/; see README.md there.

etcdd_library(NAME etcdd_backend
  SOURCES buckets.cc image.cc overlay.cc
  HEADERS backend.h buckets.h image.h overlay.h view.h
  DEPENDS etcdd_base absl::status absl::statusor absl::synchronization absl::function_ref
          absl::strings)

etcdd_library(NAME etcdd_rocks_backend
  SOURCES cleanup_plan.cc rocks_backend.cc rocks_cleaner.cc rocks_compaction.cc rocks_disk.cc
          rocks_garbage.cc rocks_sizes.cc rocks_table_scan.cc
          rocks_directory.cc rocks_files.cc rocks_held_files.cc rocks_loader.cc rocks_manifest.cc
          rocks_options.cc rocks_part.cc rocks_read_places.cc rocks_reads.cc rocks_rescue.cc
          rocks_sealed_files.cc rocks_space.cc
          cleanup_plan.h rocks_cleaner.h rocks_compaction.h rocks_directory.h rocks_disk.h
          rocks_files.h rocks_garbage.h rocks_held_files.h rocks_loader.h rocks_manifest.h
          rocks_options.h rocks_part.h rocks_read_places.h rocks_reads.h rocks_sealed_files.h
          rocks_sizes.h rocks_space.h rocks_status.h rocks_table_scan.h rocks_mutex_files.h
  HEADERS rocks_backend.h rocks_rescue.h
  DEPENDS etcdd_backend
  PRIVATE_DEPENDS etcdd_base absl::str_format absl::strings absl::synchronization
                  ${LZ4_LIBRARY} RocksDB::rocksdb-shared)
target_compile_definitions(etcdd_rocks_backend
                           PRIVATE ETCDD_MUTEX_SAFE_FILES=${ETCDD_MUTEX_SAFE_FILES})
if(ETCDD_MUTEX_SAFE_FILES)
  target_sources(etcdd_rocks_backend PRIVATE rocks_mutex_files.cc)
else()  # only for the editor and the linters
  add_library(etcdd_mutex_files OBJECT EXCLUDE_FROM_ALL rocks_mutex_files.cc)
  target_link_libraries(etcdd_mutex_files PRIVATE etcdd_base RocksDB::rocksdb-shared)
endif()
