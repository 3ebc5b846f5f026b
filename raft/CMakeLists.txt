# Targets of raft/; see README.md there.
etcdd_library(
  NAME etcdd_raft
  SOURCES
    codec.cc
    conf_change.cc
    conf_changer.cc
    config.cc
    describe.cc
    errors.cc
    inflights.cc
    log.cc
    progress.cc
    raft.cc
    raft_candidate.cc
    raft_conf.cc
    raft_failover.cc
    raft_follower.cc
    raft_leader.cc
    raft_replication.cc
    raw_node.cc
    read_only.cc
    tracker.cc
    types.cc
    unstable.cc
  HEADERS
    codec.h
    conf_change.h
    conf_changer.h
    config.h
    describe.h
    errors.h
    inflights.h
    log.h
    logging.h
    progress.h
    quorum.h
    raft.h
    raw_node.h
    read_only.h
    ready.h
    storage.h
    tracker.h
    types.h
    unstable.h
  DEPENDS etcdd_base absl::status absl::statusor absl::strings absl::str_format absl::span
          absl::inlined_vector
  PRIVATE_DEPENDS etcdd_proto)
