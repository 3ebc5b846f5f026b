# promtool test rules alerts_test.yaml: which alerts fire, in a cluster of three members that is
# well, and when something is wrong with it.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: '1x300'}
      - {series: 'up{job="etcd", instance="b"}', values: '1x300'}
      - {series: 'up{job="etcd", instance="c"}', values: '1x300'}
      - {series: 'up{job="other", instance="d"}', values: '0x300'}
      - {series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: '1x300'}
      - {series: 'etcd_server_leader_changes_seen_total{job="etcd", instance="a"}', values: '1x100 2x200'}
      - {series: 'etcd_server_proposals_failed_total{job="etcd", instance="a"}', values: '0x100 2x200'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd", instance="a", To="b", le="0.1"}', values: '0+60x300'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd", instance="a", To="b", le="+Inf"}', values: '0+60x300'}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="s", grpc_method="Put", grpc_code="OK"}', values: '0+1000x300'}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="s", grpc_method="Put", grpc_code="Internal"}', values: '0+1x300'}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="s", grpc_method="Put", grpc_code="InvalidArgument"}', values: '0+500x300'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_type="unary", grpc_service="etcdserverpb.KV", grpc_method="Put", le="0.1"}', values: '0+1000x300'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_type="unary", grpc_service="etcdserverpb.KV", grpc_method="Put", le="+Inf"}', values: '0+1000x300'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.008"}', values: '0+100x300'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: '0+100x300'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd", instance="a", le="0.008"}', values: '0+100x300'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: '0+100x300'}
      - {series: 'etcdd_disk_stalled{job="etcd", instance="a", part="wal"}', values: '0x100 1 0x200'}
      - {series: 'etcdd_disk_slow_total{job="etcd", instance="a", part="wal"}', values: '0x100 1x200'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd", instance="a"}', values: '1000+1x300'}
      - {series: 'etcd_server_quota_backend_bytes{job="etcd", instance="a"}', values: '2000x300'}
      - {series: 'etcdd_quota_used{job="etcd", instance="a", prefix="/a/", resource="keys", mode="refuse"}', values: '90x300'}
      - {series: 'etcdd_quota_limit{job="etcd", instance="a", prefix="/a/", resource="keys", mode="refuse"}', values: '100x300'}
      - {series: 'etcdd_quota_refusals_total{job="etcd", instance="a", prefix="/a/"}', values: '0x100 7x200'}
      # etcd shows a quota that is off as a negative one.
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd", instance="b"}', values: '1000+100x300'}
      - {series: 'etcd_server_quota_backend_bytes{job="etcd", instance="b"}', values: '-1x300'}
      - {series: 'etcd_debugging_server_alarms{job="etcd", instance="a", server_id="a", alarm_type="NOSPACE"}', values: '0x300'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 4h, exp_samples: []}

  - name: one member is down and another knows no leader
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: '1x30'}
      - {series: 'up{job="etcd", instance="b"}', values: '1x30'}
      - {series: 'up{job="etcd", instance="c"}', values: '1x10 0x20'}
      - {series: 'etcd_server_has_leader{job="etcd", instance="a"}', values: '1x30'}
      - {series: 'etcd_server_has_leader{job="etcd", instance="b"}', values: '1x10 0x20'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="etcdMembersDown", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdNoLeader", severity="critical"}', value: 1}

  - name: two of three members are down
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="a"}', values: '1x30'}
      - {series: 'up{job="etcd", instance="b"}', values: '0x30'}
      - {series: 'up{job="etcd", instance="c"}', values: '0x30'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="etcdInsufficientMembers", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdMembersDown", severity="warning"}', value: 1}

  - name: the network, the disk and the requests are slow
    interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="etcd", instance="a"}', values: '1+1x60'}
      - {series: 'etcd_server_proposals_failed_total{job="etcd", instance="a"}', values: '0+1x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd", instance="a", To="b", le="0.1"}', values: '0x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd", instance="a", To="b", le="0.4"}', values: '0+60x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd", instance="a", To="b", le="+Inf"}', values: '0+60x60'}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="s", grpc_method="Put", grpc_code="OK"}', values: '0+100x60'}
      - {series: 'grpc_server_handled_total{job="etcd", instance="a", grpc_service="s", grpc_method="Put", grpc_code="Unavailable"}', values: '0+5x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_type="unary", grpc_service="etcdserverpb.KV", grpc_method="Put", le="0.1"}', values: '0+90x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_type="unary", grpc_service="etcdserverpb.KV", grpc_method="Put", le="0.5"}', values: '0+100x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="etcd", instance="a", grpc_type="unary", grpc_service="etcdserverpb.KV", grpc_method="Put", le="+Inf"}', values: '0+100x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="0.512"}', values: '0x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="1.024"}', values: '0+50x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="2.048"}', values: '0+100x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: '0+100x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd", instance="a", le="0.256"}', values: '0+50x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd", instance="a", le="0.512"}', values: '0+100x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="etcd", instance="a", le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="etcdHighNumberOfLeaderChanges", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedProposals", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdMemberCommunicationSlow", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdGRPCRequestsSlow", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdHighCommitDurations", severity="warning"}', value: 1}

  - name: one disk stalls for good and another again and again
    interval: 1m
    input_series:
      - {series: 'etcdd_disk_stalled{job="etcd", instance="a", part="wal"}', values: '0x10 1x20'}
      - {series: 'etcdd_disk_slow_total{job="etcd", instance="a", part="wal"}', values: '0x10 1x20'}
      - {series: 'etcdd_disk_slow_total{job="etcd", instance="b", part="storage"}', values: '0+1x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="etcdDiskStalled", instance="a"}', value: 1}
          - {labels: '{alertname="etcdDiskSlow", instance="b"}', value: 1}

  - name: the quota comes nearer and is reached
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="etcd", instance="a"}', values: '1000+4x250'}
      - {series: 'etcd_server_quota_backend_bytes{job="etcd", instance="a"}', values: '2000x250'}
      - {series: 'etcd_debugging_server_alarms{job="etcd", instance="a", server_id="a", alarm_type="NOSPACE"}', values: '0x240 1x10'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 200m
        exp_samples:
          - {labels: '{alertname="etcdExcessiveDatabaseGrowth", severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 249m
        exp_samples:
          - {labels: '{alertname="etcdExcessiveDatabaseGrowth", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdDatabaseQuotaLowSpace", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdAlarmRaised", severity="critical"}', value: 1}

  - name: the backup of one cluster works, and that of another fails in every way
    interval: 5m
    input_series:
      - {series: 'etcdd_backup_lag_seconds{job="etcd-good", instance="a"}', values: '0.4x400'}
      - {series: 'etcdd_backup_lag_seconds{job="etcd-good", instance="b"}', values: '90x400'}
      - {series: 'etcdd_backup_restorable_from_timestamp_seconds{job="etcd-good", instance="a"}', values: '1x400'}
      - {series: 'etcdd_backup_restorable_from_timestamp_seconds{job="etcd-good", instance="b"}', values: '0x400'}
      - {series: 'etcdd_backup_gaps_total{job="etcd-good", instance="a"}', values: '1x400'}
      - {series: 'etcdd_backup_proof_failed{job="etcd-good", instance="a"}', values: '0x400'}
      - {series: 'etcdd_backup_last_proof_timestamp_seconds{job="etcd-good", instance="a"}', values: '0+300x400'}
      - {series: 'etcdd_backup_last_proof_timestamp_seconds{job="etcd-good", instance="b"}', values: '0x400'}
      - {series: 'etcdd_backup_revision{job="etcd-good", instance="a"}', values: '0+10x400'}
      - {series: 'etcd_debugging_mvcc_current_revision{job="etcd-good", instance="a"}', values: '1+10x400'}
      - {series: 'etcdd_backup_failures_total{job="etcd-good", instance="a"}', values: '3x400'}
      - {series: 'etcdd_backup_damaged_files{job="etcd-good", instance="a"}', values: '0x400'}
      - {series: 'etcdd_backup_proof_partial{job="etcd-good", instance="a"}', values: '0x400'}
      - {series: 'etcdd_backup_proof_partial{job="etcd-bad", instance="a"}', values: '1x400'}
      # The member b is cut off, and has nothing to upload.
      - {series: 'etcdd_backup_lag_seconds{job="etcd-bad", instance="b"}', values: '0x400'}
      - {series: 'etcdd_backup_lag_seconds{job="etcd-bad", instance="a"}', values: '0+300x400'}
      - {series: 'etcdd_backup_revision{job="etcd-bad", instance="a"}', values: '1x400'}
      - {series: 'etcd_debugging_mvcc_current_revision{job="etcd-bad", instance="a"}', values: '1+10x400'}
      - {series: 'etcdd_backup_failures_total{job="etcd-bad", instance="a"}', values: '0+10x400'}
      - {series: 'etcdd_backup_damaged_files{job="etcd-bad", instance="a"}', values: '1x400'}
      - {series: 'etcdd_backup_restorable_from_timestamp_seconds{job="etcd-bad", instance="a"}', values: '0x400'}
      - {series: 'etcdd_backup_gaps_total{job="etcd-bad", instance="a"}', values: '0x315 1x85'}
      - {series: 'etcdd_backup_proof_failed{job="etcd-bad", instance="a"}', values: '1x400'}
      - {series: 'etcdd_backup_last_proof_timestamp_seconds{job="etcd-bad", instance="a"}', values: '1x400'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 1600m
        exp_samples:
          - {labels: '{alertname="etcdBackupLagging", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupNotRestorable", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupMemberCannotUpload", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupStoreFails", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupFileDamaged", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupGap", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupProofFailed", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupProofPartial", job="etcd-bad"}', value: 1}
          - {labels: '{alertname="etcdBackupNotProved", job="etcd-bad"}', value: 1}

  - name: a prefix comes near its quota and is refused
    interval: 1m
    input_series:
      - {series: 'etcdd_quota_used{job="etcd", instance="a", prefix="/a/", resource="keys", mode="refuse"}', values: '80+1x20 100x10'}
      - {series: 'etcdd_quota_limit{job="etcd", instance="a", prefix="/a/", resource="keys", mode="refuse"}', values: '100x30'}
      - {series: 'etcdd_quota_refusals_total{job="etcd", instance="a", prefix="/a/"}', values: '0x20 1+1x10'}
    promql_expr_test:
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="etcdPrefixQuotaNearLimit", prefix="/a/"}', value: 1}
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="etcdPrefixQuotaNearLimit", prefix="/a/"}', value: 1}
          - {labels: '{alertname="etcdPrefixQuotaRefusesWrites", prefix="/a/"}', value: 1}

  - name: the disk of one audit log fails, and later its lines are dropped
    interval: 1m
    input_series:
      - {series: 'etcdd_audit_log_failures_total{job="etcd", instance="a"}', values: '0x5 60+60x25'}
      - {series: 'etcdd_audit_log_dropped_lines_total{job="etcd", instance="a"}', values: '0x15 9+9x15'}
      - {series: 'etcdd_audit_log_dropped_lines_total{job="etcd", instance="b"}', values: '7x30'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="etcdAuditLogFails", instance="a"}', value: 1}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="etcdAuditLogFails", instance="a"}', value: 1}
          - {labels: '{alertname="etcdAuditLogDropsLines", instance="a"}', value: 1}

  - name: two members show one condition, and one shows another for a moment
    interval: 1m
    input_series:
      - {series: 'etcdd_condition_since_timestamp_seconds{job="etcd", instance="a", condition="disk_stalled", member="c", severity="critical"}', values: '5x9'}
      - {series: 'etcdd_condition_since_timestamp_seconds{job="etcd", instance="b", condition="disk_stalled", member="c", severity="critical"}', values: '5x9'}
      - {series: 'etcdd_condition_since_timestamp_seconds{job="etcd", instance="b", condition="no_leader", member="b", severity="critical"}', values: '_ _ 9 stale'}
    promql_expr_test:
      - expr: count by (alertname, condition, severity) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="etcdCondition", condition="disk_stalled", severity="critical"}', value: 1}
