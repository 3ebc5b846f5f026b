# Targets of mvcc/; see README.md there.
add_subdirectory(backend)
add_subdirectory(bolt)

etcdd_library(NAME etcdd_mvcc
  SOURCES revision.cc record.cc key_slot.cc tree_node.cc tree_index.cc store_state.cc store_load.cc
          history_hold.cc range_reader.cc gathered_pairs.cc range_run.cc store_txn.cc store.cc
          compaction.cc hash_kv.cc record_facts.cc index_records.cc index_journal.cc
          index_writer.cc index_changes.cc index_load.cc inventory.cc value_prefetch.cc
          shown_backend.cc
  HEADERS revision.h event.h lease_attacher.h read_options.h record.h key_slot.h tree_node.h
          tree_index.h store_state.h history_hold.h range_reader.h gathered_pairs.h
          store_txn.h store.h compaction.h hash_kv.h memory_reads.h record_facts.h
          index_records.h index_journal.h index_writer.h index_changes.h index_load.h
          inventory.h value_prefetch.h too_long.h shown_backend.h
  DEPENDS etcdd_backend etcdd_base absl::status absl::statusor absl::synchronization
          absl::function_ref absl::flat_hash_map absl::strings)

# The watch hub.
etcdd_library(NAME etcdd_watch
  SOURCES watch_codec.cc event_ring.cc history_chunk.cc backend_history.cc store_history.cc
          event_bodies.cc watch_state.cc watch_stream.cc catch_up.cc watch_hub.cc
  HEADERS interval_tree.h watcher_group.h watch_codec.h event_ring.h history_reader.h
          history_chunk.h backend_history.h store_history.h watch_state.h watch_stream.h
          event_matcher.h event_bodies.h catch_up.h watch_hub.h
  DEPENDS etcdd_mvcc etcdd_backend etcdd_base absl::flat_hash_map absl::function_ref absl::hash
          absl::span absl::status absl::statusor absl::strings absl::time)
