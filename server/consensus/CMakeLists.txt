etcdd_library(NAME etcdd_consensus
  SOURCES log_storage.cc proposal_queue.cc raft_loop.cc saved_entries.cc wal_writer.cc
  HEADERS log_retention.h limits.h log_storage.h proposal_queue.h raft_loop.h saved_entries.h
          progress_observer.h transport.h wal_writer.h
  DEPENDS etcdd_base etcdd_raft etcdd_wal absl::any_invocable absl::status absl::span absl::time
  PRIVATE_DEPENDS etcdd_proto)
