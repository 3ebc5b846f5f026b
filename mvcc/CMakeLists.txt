# Targets of mvcc/; see README.md there.
add_subdirectory(backend)
add_subdirectory(bolt)

etcdd_library(NAME etcdd_mvcc
  SOURCES record.cc revision.cc index/huge_pages.cc index/index_changes.cc index/index_journal.cc
          index/index_load.cc index/index_records.cc index/inventory.cc index/key_slot.cc
          index/key_levels.cc store/store_sweep.cc store/store_usage.cc
          index/tree_index.cc index/tree_node.cc store/compaction.cc store/gathered_pairs.cc
          store/hash_kv.cc store/history_hold.cc store/index_writer.cc store/page_counts.cc
          store/range_reader.cc
          store/range_run.cc store/record_facts.cc store/visible_backend.cc store/store.cc
          store/store_load.cc store/store_state.cc store/store_txn.cc store/value_prefetch.cc
  HEADERS event.h lease_attacher.h read_options.h record.h revision.h index/huge_pages.h
          index/index_changes.h index/index_journal.h index/index_load.h index/index_records.h
          index/inventory.h index/key_slot.h index/tree_index.h index/tree_node.h store/compaction.h
          store/gathered_pairs.h store/hash_kv.h store/history_hold.h store/index_writer.h
          store/page_counts.h
          store/read_budget.h store/range_reader.h store/record_facts.h store/visible_backend.h
          store/store.h store/store_state.h store/store_txn.h store/deferred_delete.h
          store/value_prefetch.h index/key_levels.h usage.h
  DEPENDS etcdd_backend etcdd_base absl::status absl::statusor absl::synchronization
          absl::function_ref absl::flat_hash_map absl::strings absl::btree)

# The watch hub.
etcdd_library(NAME etcdd_watch
  SOURCES watch/catch_up.cc watch/event_bodies.cc watch/event_ring.cc
          watch/history_chunk.cc watch/history_pins.cc watch/revision_map.cc
          watch/store_history.cc watch/watch_codec.cc watch/watch_hub.cc
          watch/watch_state.cc watch/watch_stream.cc
  HEADERS watch/catch_up.h watch/event_bodies.h watch/event_matcher.h
          watch/event_ring.h watch/history_chunk.h watch/history_pins.h
          watch/history_reader.h watch/interval_tree.h watch/revision_map.h
          watch/store_history.h watch/watch_codec.h watch/watch_hub.h watch/watch_state.h
          watch/watch_stream.h watch/watcher_group.h
  DEPENDS etcdd_mvcc etcdd_backend etcdd_base absl::flat_hash_map absl::function_ref absl::hash
          absl::span absl::status absl::statusor absl::strings absl::time)
