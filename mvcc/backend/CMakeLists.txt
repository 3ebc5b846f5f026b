# Targets of mvcc/backend/; see README.md there.

etcdd_library(NAME etcdd_backend
  SOURCES buckets.cc image.cc overlay.cc
  HEADERS backend.h buckets.h image.h overlay.h
  DEPENDS etcdd_base absl::status absl::statusor absl::synchronization absl::function_ref
          absl::strings)

etcdd_library(NAME etcdd_rocks_backend
  SOURCES rocks_backend.cc rocks_compaction.cc rocks_compaction.h rocks_directory.cc
          rocks_directory.h rocks_disk.cc rocks_disk.h
          rocks_files.cc rocks_files.h rocks_held_files.cc rocks_held_files.h
          rocks_loader.cc rocks_loader.h
          rocks_manifest.cc rocks_manifest.h rocks_options.cc rocks_options.h rocks_part.cc
          rocks_part.h rocks_read_places.cc rocks_read_places.h rocks_reads.cc rocks_reads.h
          rocks_sealed_files.cc rocks_sealed_files.h rocks_status.h rocks_rescue.cc
          rocks_hints.cc rocks_hints.h rocks_space.cc rocks_space.h
          rocks_garbage.cc rocks_garbage.h rocks_pace.cc rocks_pace.h
          rocks_regions.cc rocks_regions.h
  HEADERS rocks_backend.h rocks_rescue.h
  DEPENDS etcdd_backend
  PRIVATE_DEPENDS etcdd_base absl::str_format absl::strings absl::synchronization
                  RocksDB::rocksdb-shared)
