etcdd_library(NAME etcdd_apply_wire
  SOURCES wire.cc
  HEADERS wire.h
  DEPENDS etcdd_base)

etcdd_library(NAME etcdd_apply
  SOURCES disputed.cc etcd_log.cc access.cc alarm_store.cc applier.cc
    auth_requests.cc compares.cc quota.cc read_costs.cc request_reader.cc txn.cc txn_path.cc
    applier_cluster.cc applier_quotas.cc net_change.cc prefix_quotas.cc wide_txn.cc
  HEADERS disputed.h etcd_log.h access.h alarm_store.h applier.h
    auth_requests.h compares.h quota.h read_costs.h request_reader.h txn.h txn_ops.h txn_path.h
    net_change.h prefix_quotas.h quota_record.h wide_txn.h
  DEPENDS etcdd_apply_wire etcdd_auth etcdd_base etcdd_lease etcdd_membership etcdd_mvcc
          etcdd_proto absl::status absl::strings
  PRIVATE_DEPENDS etcdd_server_metrics)
