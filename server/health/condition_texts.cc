#include "server/health/condition_texts.h"

#include <array>
#include <cstddef>

namespace etcdd::server {

absl::Span<const ConditionText> ConditionTexts() {
  using enum ConditionText::Severity;
  static constexpr std::string_view kRenew =
      "Check that the clocks are right, also on this machine. Replace the file; the member needs "
      "no restart. If etcddutl init has made the cluster, run `etcddutl init renew` on your "
      "workstation, and then the commands that it prints. Otherwise see docs/security.md, "
      "\"Renewal\".";
  static constexpr std::string_view kFasterDisk =
      "Stop other work on that disk, or give the WAL a faster disk of its own (docs/operations.md, "
      "\"A slow disk\").";
  static constexpr std::string_view kFreeMemory =
      "Raise the memory limit (docs/memory.md), or free what takes the most: revoke unused leases, "
      "or delete unused users and roles. For keys, stop the client that adds them, find their "
      "prefix with `etcddutl du --depth 3`, and delete them with `etcdctl del --prefix PREFIX`. "
      "Then run doctor again: it prints how to compact.";
  // Scripts and alerts use the names, so they never change.
  static constexpr auto kTexts = std::to_array<ConditionText>({
      {"corruption_alarm", kCritical,
       "The member holds other data than the rest, so the cluster refuses reads and writes.",
       "Stop the member, and keep a copy of its data directory. Replace the member "
       "(docs/damage.md), then run `etcdctl alarm disarm`."},
      {"certificate_expired", kCritical,
       "A certificate is not valid at this time, so new TLS connections fail.", kRenew},
      {"disk_stalled", kCritical, "The disk does not answer, so requests through this member fail.",
       "Repair the disk, or stop the member (docs/operations.md, \"A slow disk\")."},
      {"disk_full", kCritical, "The disk is full, so the member refuses puts.",
       "Free space on the disk, or enlarge it. The member then goes on by itself."},
      {"audit_log_refuses_requests", kCritical,
       "The audit log cannot be written, so changes through this member wait and fail.",
       "Make room for --audit-log-path, or repair its disk (docs/reference/audit-log.md)."},
      {"key_memory_full", kCritical,
       "The member's memory is full, so it refuses new leases first, and then new keys.",
       kFreeMemory},
      {"nospace_alarm", kCritical,
       "The alarm NOSPACE is in force, so the cluster refuses new data.",
       "If a disk or the memory is full, fix that first. Otherwise raise --quota-backend-bytes, or "
       "delete keys and compact. The alarm then ends by itself; if it stays, run `etcdctl alarm "
       "disarm` (docs/operations.md, \"A full database\")."},
      {"two_clusters", kCritical, "Two clusters run, so clients may see different data.",
       "Check doctor's --endpoints. Stop all members of the wrong cluster, and replace them. Keep "
       "their data, which may hold writes that the other cluster lacks, and restart their clients "
       "(docs/troubleshooting.md, \"Two clusters run\")."},
      {"other_cluster", kCritical,
       "A member that this one expects in its cluster runs in another, so clients may see "
       "different data.",
       "Correct --initial-cluster if it is wrong. Otherwise compare the keys of both sides, and "
       "choose one. The detail says how each began, but the later one may lack your data too. "
       "Stop the members of the other side, keep their data, replace them, and restart their "
       "clients (docs/troubleshooting.md, \"Two clusters run\")."},
      {"members_diverged", kCritical,
       "Members have committed different writes, so they hold different data. Disks may have been "
       "rolled back.",
       "Stop the members of the side that you give up, and keep their data, which has writes that "
       "the others lack. If the rest has no quorum, fail over to one of them. Then replace the "
       "stopped members, and restart their clients (docs/troubleshooting.md, \"Two clusters "
       "run\")."},
      {"standby_corrupt", kWarning,
       "The standby holds other data than the voters, so it refuses requests.",
       "Do not fail over to it. Replace it (docs/membership.md, \"Replace a member\")."},
      {"address_changed", kWarning,
       "The member has another peer address than the cluster lists, so the others do not reach it.",
       "Give it the listed address back; that loses no write. Or make the cluster list the new one "
       "(docs/membership.md, \"Change a member's address\")."},
      {"member_unreachable", kWarning, "The member does not answer.",
       "Check its network, and start it if it has its data. If it waits, do what the detail says. "
       "If its data is lost, replace it (docs/membership.md, \"Replace a member\")."},
      {"endpoint_unreachable", kWarning, "An endpoint does not serve clients.",
       "If its member waits, its /readyz tells why. Otherwise check its member, its network and "
       "its certificate, or remove it from --endpoints."},
      {"peer_link_down", kWarning, "The member cannot reach another one that runs.",
       "Check the network, names and peer certificates between the two."},
      {"peer_connect_fails", kWarning,
       "Other members cannot open new connections to this one, so a restart may cut it off.",
       "Check the firewall, the names, and the peer certificates or secrets."},
      {"member_waits", kCritical,
       "The member serves no clients: it waits for its peers, or converts, restores or repairs "
       "data. It may also wait for free disk space.",
       "Do what the detail says. Otherwise it goes on by itself (docs/membership.md, \"When a "
       "member waits\"). If most members are corrupt, they cannot repair each other: see "
       "docs/damage.md."},
      {"no_quorum", kCritical,
       "Too few voters answer: the cluster is down, or this member is cut off.",
       "Bring the others back; that loses no write. A member that says it is empty has lost its "
       "data, and cannot help. If they are lost for good, keep them stopped, and fail over to one "
       "surviving member or standby (docs/membership.md, \"When the majority is lost\")."},
      {"no_leader", kCritical,
       "The member has no leader, so its writes and linearizable reads fail.",
       "Fix the conditions above. Without any, an election takes a few seconds."},
      {"quota_exceeded", kWarning, "A prefix has reached its quota.",
       "See the limits with `etcddutl quota list`, and set the quota again with higher ones. That "
       "also renews the reserve for deletions. Or delete keys there and compact "
       "(docs/operations.md, \"Limit a prefix\" and \"A full database\")."},
      {"client_memory_full", kWarning,
       "The member refuses connections, streams or watches for lack of memory.",
       "Stop the client that holds most, or raise the memory limit (docs/memory.md)."},
      {"too_many_connections", kWarning,
       "The member is near its limit of open files. At the limit, new clients wait.",
       "Close connections, or raise the hard limit of open files (LimitNOFILE) and restart it."},
      {"client_refused", kWarning,
       "The member refuses a known client again and again, for its login or its permissions.",
       "Do what the detail says, or stop the client. The warning ends a minute or more after the "
       "last refusal (docs/security.md, \"A client is refused\")."},
      {"disk_out_of_space", kWarning,
       "The disk has no space for puts. The member refuses them when its preallocated WAL or its "
       "memtables are full.",
       "Free space on the disk soon, or enlarge it."},
      {"disk_slow", kWarning, "The disk takes long to sync the WAL.", kFasterDisk},
      {"disk_stalls_repeat", kWarning, "The disk has stalled several times in the last hour.",
       kFasterDisk},
      {"crashes_repeat", kWarning,
       "The member has crashed or was killed several times in the last hour.",
       "On its machine, find the cause with `journalctl -u etcdd -p warning`. If the OOM killer "
       "has ended it, give it more memory (docs/memory.md). The warning ends within an hour, or "
       "with a restart."},
      {"puts_slowed", kWarning,
       "Clients make garbage faster than the database removes it, so the member slows puts.",
       "Write less, or give the member a faster or larger disk, or raise --quota-backend-bytes."},
      {"member_behind", kWarning, "The member has not applied what was committed seconds ago.",
       "After a start it catches up by itself. If not, check its disk's speed and free space, and "
       "its network."},
      {"learner_waits", kWarning, "The member is a learner, and has not got its vote yet.",
       "Start the members of its --initial-cluster, or let it catch up."},
      {"requests_time_out", kWarning, "Requests through this member time out.",
       "Look for lost packets, and for a client that overloads it with `etcddutl top --once`."},
      {"audit_log_loses_lines", kWarning, "The audit log cannot be written, or drops lines.",
       "Make room for --audit-log-path, or repair its disk (docs/reference/audit-log.md)."},
      {"log_loses_lines", kWarning,
       "The member drops lines of its log, because their reader is too slow.",
       "Check the log shipper, or the disk of --log-outputs."},
      {"backup_two_clusters", kCritical,
       "Two clusters with the same past are live, and both write to the backup.",
       "Stop the one that clients must not use (docs/backup.md, \"When doctor warns\")."},
      {"backup_ended", kWarning, "The member has had a --backup-url, and runs without one.",
       "Give it the flag again; `kubeadm upgrade` without --patches drops it. If it is to have no "
       "backup, start it once with --confirm-no-backup."},
      {"backup_fails", kWarning, "The member cannot write to the backup.",
       "Check the permissions, credentials and free space of --backup-url (docs/backup.md)."},
      {"backup_damaged", kWarning,
       "The backup has damaged files, or its last restore test has failed.",
       "Take a snapshot, then verify the archive. As root, doctor prints the commands "
       "(docs/backup.md, \"When doctor warns\")."},
      {"backup_not_restorable", kWarning,
       "A restore with this member's settings would not bring this cluster back.",
       "Fix the cause that the detail names (docs/backup.md, \"When doctor warns\")."},
      {"backup_behind", kWarning, "Recent writes are not in the backup.",
       "Check the store of --backup-url, and that all members have the flag."},
      {"backup_has_gap", kWarning, "Some times within --backup-retention cannot be restored.",
       "Put files back from a copy, or accept the loss. As root, doctor prints the command "
       "(docs/backup.md, \"When doctor warns\")."},
      {"backup_left_behind", kWarning,
       "The backup has writes that this forced or restored cluster lacks.",
       "Fetch those that you need, and accept the loss of the rest. After a restore, they include "
       "what you wanted to undo. As root, doctor prints the commands (docs/backup.md, \"When "
       "doctor warns\")."},
      {"backup_not_tested", kUnknown, "No restore of the backup was tested.",
       "Wait for the first restore test, or raise the memory limit (docs/backup.md, \"When doctor "
       "warns\")."},
      {"backup_not_checked", kUnknown, "The dry run of a restore has no result yet.",
       "Wait for the first base backup. Otherwise check the store of --backup-url, or raise "
       "doctor's --command-timeout."},
      {"disk_almost_full", kWarning,
       "The disk is almost full. The member refuses puts when it is full.",
       "Make room on it, or enlarge it."},
      {"key_memory_almost_full", kWarning, "Keys and leases almost fill the member's memory.",
       kFreeMemory},
      {"no_compaction", kWarning, "Nobody compacts the history, and it fills the database.",
       "Give all members --auto-compaction-retention=1h, which keeps an hour of history. To free "
       "the space at once, run the command in the detail (docs/operations.md, \"A full "
       "database\")."},
      {"database_almost_full", kWarning, "The database is near or above its quota.",
       "See what fills it with `etcddutl du`. Raise --quota-backend-bytes, or delete keys and "
       "compact."},
      {"certificate_unreadable", kWarning,
       "A TLS file has changed and cannot be used. The member uses the old one until it restarts.",
       "Replace the file (docs/security.md, \"Renewal\")."},
      {"certificate_expires_soon", kWarning, "A certificate expires soon.", kRenew},
      {"clock_skew", kWarning, "The member's clock differs from the others by more than a second.",
       "Turn on the time service of its machine with `timedatectl set-ntp true`. If that is on "
       "already, check that it reaches its time servers. The member needs no restart."},
      {"settings_differ", kWarning, "Members run with different settings.",
       "Give all members the same, and restart them one at a time."},
      {"standby_votes", kWarning, "The member has --standby, but it is a voter.",
       "After a failover or a promotion, remove the flag, unless you will fail back. To make it a "
       "standby once another voter serves, follow step 3 of \"Fail back\" in docs/sites.md."},
      {"cannot_rejoin", kWarning, "The member would not come back after the loss of its disk.",
       "Correct the flags that the detail names, and restart those members one at a time "
       "(docs/reference/by-hand.md, \"Enable `auto`\")."},
      {"settings_file_changed", kWarning,
       "A file with settings or secrets differs from what the member uses.",
       "If the change is intended, restart the member. Otherwise put the former content back "
       "before its next start."},
      {"peer_port_open", kWarning,
       "Authentication is on, but anyone who reaches the member's peer port can change all data.",
       "Give all members --peer-tls-secret-file or verified peer certificates, and only https:// "
       "peer URLs (docs/security.md)."},
      {"force_flag_set", kWarning,
       "The member was started with --force-new-cluster. Its next start may remove all others.",
       "Remove the flag, and restart the member."},
      {"other_data", kWarning, "The member's volume holds a second data directory.",
       "If that one has your data, point --data-dir to it. Otherwise move it away."},
      {"member_unknown", kUnknown, "The member runs, but does not report its conditions.",
       "Ask that member directly. If it runs etcd or an earlier release, finish the upgrade."},
      {"no_answer", kUnknown, "No endpoint has told its conditions.",
       "Check that the members run, and --endpoints, the certificates and --user."},
  });
  static_assert(kTexts.size() == static_cast<size_t>(base::ConditionKind::kNoAnswer) + 1);
  return kTexts;
}

}  // namespace etcdd::server
