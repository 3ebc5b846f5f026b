# Methods that only tests call; see README.md.
etcdd_library(NAME etcdd_inspect_raft SOURCES raft.cc raft_errors.cc raw_node.cc
  DEPENDS etcdd_proto etcdd_raft)
etcdd_library(NAME etcdd_inspect_bolt SOURCES bolt.cc DEPENDS etcdd_bolt)
etcdd_library(NAME etcdd_inspect_store SOURCES mvcc.cc DEPENDS etcdd_mvcc)
etcdd_library(NAME etcdd_inspect_watch SOURCES watch.cc HEADERS interval_tree.h
  DEPENDS etcdd_inspect_store etcdd_watch)
etcdd_library(NAME etcdd_inspect_lease SOURCES lease.cc DEPENDS etcdd_lease)
etcdd_library(NAME etcdd_inspect_member SOURCES member.cc
  DEPENDS etcdd_inspect_lease etcdd_inspect_raft etcdd_inspect_watch etcdd_member)
