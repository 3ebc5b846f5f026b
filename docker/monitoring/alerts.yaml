# Alerts for clusters of etcdd, under the names that etcd's have. A cluster is a job whose name
# contains "etcd". Checked by promtool: alerts_test.yaml.
#
# etcd's alert about fragmentation is missing: etcdd needs no defragmentation.
groups:
  - name: etcd
    rules:
      # Not one of etcd's: what `etcddutl doctor` shows. The severity is that of the condition.
      - alert: etcdCondition
        expr: |
          min by (job, condition, member, name, severity) (
            etcdd_condition_since_timestamp_seconds{job=~".*etcd.*"})
        for: 2m
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.condition }} {{ $labels.name }}"
          description: "`etcddutl doctor` prints the cause and the remedy."

      - alert: etcdInsufficientMembers
        expr: |
          sum by (job) (up{job=~".*etcd.*"})
            <= count by (job) (up{job=~".*etcd.*"}) / 2
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: only {{ $value }} members are up, which is no majority."
          description: >-
            Nothing can be written, and nothing read but what a single member has
            (serializable reads).

      - alert: etcdMembersDown
        expr: count by (job) (up{job=~".*etcd.*"} == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} members cannot be reached."

      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*etcd.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: member {{ $labels.instance }} knows no leader."
          description: >-
            If the others know one, this member is cut off from them; if nobody does, the cluster
            takes no writes.

      - alert: etcdHighNumberOfLeaderChanges
        expr: |
          max by (job) (increase(etcd_server_leader_changes_seen_total{job=~".*etcd.*"}[15m])) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} leaders in 15 minutes."
          description: >-
            Slow disks, busy machines and bad networks make members miss heartbeats. Compare
            etcd_server_heartbeat_send_failures_total, etcdHighFsyncDurations and
            etcdMemberCommunicationSlow.

      - alert: etcdMemberCommunicationSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, To, le) (
            rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*etcd.*"}[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: from {{ $labels.instance }} to member {{ $labels.To }} and back
            takes {{ $value | humanizeDuration }}.

      - alert: etcdHighNumberOfFailedProposals
        expr: increase(etcd_server_proposals_failed_total{job=~".*etcd.*"}[15m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $value | humanize }} writes failed at {{ $labels.instance }} in
            15 minutes.

      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: |
          sum by (job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{
              job=~".*etcd.*",
              grpc_code=~"Unknown|Deadline.*|ResourceExhausted|Internal|Unavailable|DataLoss"
            }[5m]))
          / sum by (job, instance, grpc_service, grpc_method) (
            rate(grpc_server_handled_total{job=~".*etcd.*"}[5m]))
          > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.grpc_method }} fail
            at {{ $labels.instance }}.

      # Only members with --metrics=extensive have this metric.
      - alert: etcdGRPCRequestsSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, grpc_service, grpc_method, le) (
            rate(grpc_server_handling_seconds_bucket{
              job=~".*etcd.*", grpc_type="unary", grpc_service="etcdserverpb.KV"}[5m]))) > 0.15
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}: one {{ $labels.grpc_method }} in a hundred takes longer than
            {{ $value | humanizeDuration }} at {{ $labels.instance }}.

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations: &fsync
          summary: >-
            {{ $labels.job }}: one sync of the WAL in a hundred takes longer than
            {{ $value | humanizeDuration }} at {{ $labels.instance }}.
          description: Every write waits for such a sync on a majority of the members.

      - alert: etcdHighFsyncDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*etcd.*"}[5m]))) > 1
        for: 10m
        labels: {severity: critical}
        annotations: *fsync

      - alert: etcdHighCommitDurations
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (
            rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*etcd.*"}[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: one batch in a hundred takes the storage longer than
            {{ $value | humanizeDuration }} at {{ $labels.instance }}.

      # Not one of etcd's: its histograms show a sync only after it has ended.
      - alert: etcdDiskStalled
        expr: etcdd_disk_stalled{job=~".*etcd.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}: the disk under the {{ $labels.part }} of {{ $labels.instance }} does
            not answer.
          description: The member is not ready, and may not count towards a majority.

      - alert: etcdDiskSlow
        expr: increase(etcdd_disk_slow_total{job=~".*etcd.*"}[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: the {{ $labels.part }} of {{ $labels.instance }} waited long for its
            disk {{ $value | humanize }} times in 15 minutes.
          description: Use a faster disk, or raise --election-timeout on all members.

      - alert: etcdDatabaseQuotaLowSpace
        expr: |
          etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}
            / (etcd_server_quota_backend_bytes{job=~".*etcd.*"} > 0) > 0.95
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $value | humanizePercentage }} of the quota are in use at
            {{ $labels.instance }}.
          description: >-
            At 100 % the cluster takes only deletions. Compact old history, delete keys, or raise
            --quota-backend-bytes.

      - alert: etcdExcessiveDatabaseGrowth
        expr: |
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*etcd.*"}[4h], 4 * 3600)
            > (etcd_server_quota_backend_bytes{job=~".*etcd.*"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: at this pace {{ $labels.instance }} reaches its quota within four
            hours.

      # Not one of etcd's: it has no metric that tools are told to watch for it.
      - alert: etcdAlarmRaised
        expr: |
          max by (job, server_id, alarm_type) (
            etcd_debugging_server_alarms{job=~".*etcd.*"}) == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}: the alarm {{ $labels.alarm_type }} is in force for member
            {{ $labels.server_id }}.
          description: >-
            NOSPACE: the quota is reached, or a disk is full.
            CORRUPT: this member holds other data than the rest;
            replace it. Then `etcdctl alarm disarm`.

      # The continuous backup. Members without --backup-url have none of these metrics.
      # A member that is cut off has no lag, and one that cannot reach the store has much. So the
      # revisions decide whether the cluster's writes arrive.
      - alert: etcdBackupLagging
        expr: |
          min by (job) (etcdd_backup_lag_seconds{job=~".*etcd.*"}) > 30
          or
          (max by (job) (etcdd_backup_lag_seconds{job=~".*etcd.*"}) > 30
            and max by (job) (etcdd_backup_revision{job=~".*etcd.*"})
              < max by (job) (etcd_debugging_mvcc_current_revision{job=~".*etcd.*"} offset 30s))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.job }}: the writes of the last {{ $value | humanizeDuration }} are not
            backed up.
          description: >-
            The members' logs say what is wrong with the store of --backup-url. Raise the limits
            of this rule if --backup-upload-interval is above 10s.

      - alert: etcdBackupMemberCannotUpload
        expr: etcdd_backup_lag_seconds{job=~".*etcd.*"} > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} could not take over the backup."
          description: Its log names the cause, such as a missing key or wrong credentials.

      - alert: etcdBackupStoreFails
        expr: sum by (job) (increase(etcdd_backup_failures_total{job=~".*etcd.*"}[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: requests to the store of the backup keep failing."
          description: The members' logs say which. Old files may not be deleted meanwhile.

      - alert: etcdBackupFileDamaged
        expr: max by (job) (etcdd_backup_damaged_files{job=~".*etcd.*"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} files of the backup are damaged."
          description: "`etcddutl backup verify` names them. Put them back from a copy."

      - alert: etcdBackupNotRestorable
        expr: max by (job) (etcdd_backup_restorable_from_timestamp_seconds{job=~".*etcd.*"}) == 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the backup has no base for the newest writes."
          description: The leader's log says why it cannot save one.

      - alert: etcdBackupGap
        expr: sum by (job) (increase(etcdd_backup_gaps_total{job=~".*etcd.*"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: some moments cannot be restored from the backup."
          description: "`etcddutl backup verify` names the gap or the damage. A new base follows."

      - alert: etcdBackupProofFailed
        expr: max by (job) (etcdd_backup_proof_failed{job=~".*etcd.*"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the last trial restore of the backup has failed."
          description: >-
            Nothing is deleted meanwhile. See the leader's log, or run `etcddutl backup verify`.

      - alert: etcdBackupProofPartial
        expr: max by (job) (etcdd_backup_proof_partial{job=~".*etcd.*"}) == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the members have too little memory for a trial restore."
          description: Run `etcddutl backup verify` on another machine, or give them more memory.

      - alert: etcdBackupNotProved
        expr: |
          time() - max by (job) (etcdd_backup_last_proof_timestamp_seconds{job=~".*etcd.*"})
            > 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: no trial restore of the backup has succeeded for a day."
          description: Change this rule if --backup-proof-interval is that long.

      # These two are for etcdd's quotas of prefixes.
      - alert: etcdPrefixQuotaNearLimit
        expr: |
          max by (job, prefix, resource, mode) (
            etcdd_quota_used{job=~".*etcd.*"} / etcdd_quota_limit{job=~".*etcd.*"}) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its
            quota of {{ $labels.resource }}.
          description: >-
            `etcddutl du` shows what fills it. Delete keys there, compact, or raise the quota.

      - alert: etcdPrefixQuotaRefusesWrites
        expr: |
          sum by (job, prefix) (increase(etcdd_quota_refusals_total{job=~".*etcd.*"}[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.job }}: the quota of {{ $labels.prefix }} refuses writes.

      - alert: etcdAuditLogDropsLines
        expr: increase(etcdd_audit_log_dropped_lines_total{job=~".*etcd.*"}[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the audit log of {{ $labels.instance }} drops lines."
          description: >-
            The disk of --audit-log-path is slow, full or failing (docs/reference/audit-log.md).

      - alert: etcdAuditLogFails
        expr: increase(etcdd_audit_log_failures_total{job=~".*etcd.*"}[3m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot write its audit log."
          description: Soon its lines are dropped, or requests wait (docs/reference/audit-log.md).
