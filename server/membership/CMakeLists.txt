etcdd_library(NAME etcdd_membership
  SOURCES etcd_release.cc cluster.cc cluster_version.cc join_key.cc member.cc
    peer_identity.cc peer_version.cc reconfig_check.cc listed_members.cc waiting_answers.cc
    data_order.cc meeting.cc peer_members.cc replaced_etcd.cc etcd_differences.cc
  HEADERS etcd_release.h cluster.h cluster_version.h join_key.h member.h peer_client.h
    peer_hash.h revision_reuse.h data_order.h meeting.h peer_members.h
    peer_identity.h peer_version.h reconfig_check.h listed_members.h successor_id.h
    waiting_answers.h replaced_etcd.h etcd_differences.h
  DEPENDS etcdd_base etcdd_backend etcdd_config absl::any_invocable absl::function_ref absl::time
    absl::status absl::statusor absl::span
  PRIVATE_DEPENDS absl::int128 OpenSSL::Crypto)
