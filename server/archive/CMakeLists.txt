# Targets of server/archive/; see README.md there.
etcdd_library(NAME etcdd_archive
  SOURCES base_file.cc catalog.cc chain_reader.cc header.cc log_file.cc names.cc state_hash.cc
    zstd_stream.cc
  HEADERS base_file.h catalog.h chain_reader.h header.h log_file.h names.h state_hash.h
    zstd_stream.h
  DEPENDS etcdd_base etcdd_membership etcdd_mvcc etcdd_objects etcdd_raft
  PRIVATE_DEPENDS etcdd_apply_wire PkgConfig::zstd)
