etcdd_library(NAME etcdd_consensus
  SOURCES log_storage.cc proposal_queue.cc raft_loop.cc saved_entries.cc wal_writer.cc throttle.cc
          write_window.cc
  HEADERS log_retention.h limits.h log_storage.h proposal_queue.h raft_loop.h saved_entries.h
          progress_observer.h throttle.h transport.h wal_writer.h fair_queue.h write_window.h
          writer_id.h
  DEPENDS etcdd_base etcdd_raft etcdd_wal absl::any_invocable absl::status absl::span absl::time
          absl::flat_hash_map
  PRIVATE_DEPENDS etcdd_proto)
