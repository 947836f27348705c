# Run with `promtool test rules alerts.test.yml`.
# An alert is steady if it fires in all 40 evaluations of the last ten minutes.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster raises no alert
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x30}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x30}
      - {series: 'raftline_disk_stalled{job="kv",instance="1",node="1"}', values: 0x30}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 25m
        exp_samples: []

  - name: a short election raises no alert
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x120}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x20 3 0x100}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x20 0 1x100}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 25m
        exp_samples: []

  - name: one unavailable node is not a lost leader
    interval: 1m
    input_series:
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 3x30}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 0x30}
      - {series: 'raftline_health{job="kv",instance="2",node="2"}', values: 1x30}
      - {series: 'raftline_has_leader{job="kv",instance="2",node="2"}', values: 1x30}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[1h])
        eval_time: 25m
        exp_samples: []

  - name: no node knows a leader
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x120}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x20 3x100}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x20 0x100}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: all targets are down
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x20 0x100}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x20 stale}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x20 stale}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: all targets are down for more than a day
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x5 0x1500}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x5 stale}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x5 stale}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25h5s
        exp_samples: [{value: 40}]

  - name: all targets have left service discovery
    interval: 15s
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x20 stale}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 0x20 stale}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x20 stale}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: the disk hangs, at one scrape a minute
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 2x30}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x30}
      - {series: 'raftline_disk_stalled{job="kv",instance="1",node="1"}', values: 1x30}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: all nodes name a leader and are unavailable
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 3x30}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="2",node="2"}', values: 3x30}
      - {series: 'raftline_has_leader{job="kv",instance="2",node="2"}', values: 1x30}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: a leader lasts for one scrape
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 3x19 2 3x10}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 0x19 1 0x10}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineNoLeader",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: the Store hangs, and scrapes are more than a minute apart
    interval: 90s
    input_series:
      - {series: 'raftline_store_hangs{job="kv",instance="1",node="1"}', values: 1x30}
      - {series: 'raftline_applied_index{job="kv",instance="1",node="1"}', values: 7x30}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineStoreHangs",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: a Store that still applies entries does not hang
    interval: 15s
    input_series:
      - {series: 'raftline_store_hangs{job="kv",instance="1",node="1"}', values: 1x120}
      - {series: 'raftline_applied_index{job="kv",instance="1",node="1"}', values: 0+1x120}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RaftlineStoreHangs",alertstate="firing"}[1h])
        eval_time: 25m
        exp_samples: []

  - name: the disk is slow, and scrapes are more than a minute apart
    interval: 75s
    input_series:
      - {series: 'raftline_log_write_seconds_sum{job="kv",instance="1",node="1"}', values: 0+20x30}
      - {series: 'raftline_log_write_seconds_count{job="kv",instance="1",node="1"}', values: 0+100x30}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineSlowDisk",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: any lasting problem of health, such as a wrong clock, raises an alert
    interval: 1m
    input_series:
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 1x30}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 1x30}
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="RaftlineUnhealthy",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{value: 40}]

  - name: the alert ends when a leader is back
    interval: 1m
    input_series:
      - {series: 'up{job="kv",instance="1"}', values: 1x30}
      - {series: 'raftline_health{job="kv",instance="1",node="1"}', values: 3x9 0x20}
      - {series: 'raftline_has_leader{job="kv",instance="1",node="1"}', values: 0x9 1x20}
    alert_rule_test:
      - {alertname: RaftlineNoLeader, eval_time: 13m, exp_alerts: []}

  - name: a difference names its members and its index, and ends after the repair
    interval: 1m
    input_series:
      - {series: 'raftline_replicas_differ{job="kv",instance="1",node="1"}', values: 0x4 1x9 0x9}
      - {series: 'raftline_replicas_differ_since_index{job="kv",instance="1",node="1"}', values: 0x4 12345678x9 0x9}
      - {series: 'raftline_member_agrees{job="kv",instance="1",node="1",member="1"}', values: 0x4 1x9 0x9}
      - {series: 'raftline_member_differs{job="kv",instance="1",node="1",member="1"}', values: 0x24}
      - {series: 'raftline_member_agrees{job="kv",instance="1",node="1",member="2"}', values: 0x4 1x9 0x9}
      - {series: 'raftline_member_differs{job="kv",instance="1",node="1",member="2"}', values: 0x24}
      - {series: 'raftline_member_agrees{job="kv",instance="1",node="1",member="3"}', values: 0x24}
      - {series: 'raftline_member_differs{job="kv",instance="1",node="1",member="3"}', values: 0x4 1x9 0x9}
      - {series: 'raftline_member_differs{job="other",instance="1",node="1",member="9"}', values: 1x24}
    alert_rule_test:
      - {alertname: RaftlineReplicasDiffer, eval_time: 4m, exp_alerts: []}
      - alertname: RaftlineReplicasDiffer
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: The replicas of kv differ since index 12345678
              agree: "node 1; node 2; "
              differ: "node 3; "
              remedy: >-
                Find the cause first, because the quorum can be wrong. `raftctl status` prints the `raftctl resync`
                command that repairs the diverged replicas.
              runbook: docs/comparing.md#when-replicas-differ
      - {alertname: RaftlineReplicasDiffer, eval_time: 20m, exp_alerts: []}

  - name: only a cluster of several nodes, none of which knows a recent comparison, raises an alert
    interval: 1m
    input_series:
      - {series: 'raftline_compared_age_seconds{job="kv",instance="1",node="1"}', values: 21600+60x30}
      - {series: 'raftline_compared_age_seconds{job="kv",instance="2",node="2"}', values: 21600+60x30}
      - {series: 'raftline_compared_age_seconds{job="single",instance="1",node="1"}', values: 21600+60x30}
      - {series: 'raftline_compared_age_seconds{job="fresh",instance="1",node="1"}', values: 21600+60x30}
      - {series: 'raftline_compared_age_seconds{job="fresh",instance="2",node="2"}', values: 0+60x30}
    promql_expr_test:
      - expr: sum by (job) (count_over_time(ALERTS{alertname="RaftlineNotCompared",alertstate="firing"}[10m]))
        eval_time: 25m5s
        exp_samples: [{labels: '{job="kv"}', value: 40}]

  - name: a failed group raises the alerts of its kind, and not that of a cluster without a leader
    interval: 1m
    input_series:
      - {series: 'raftline_health{job="kv",node="1"}', values: 3x9}
      - {series: 'raftline_ready{job="kv",node="1"}', values: 1x9}
      - {series: 'raftline_has_leader{job="kv",node="1"}', values: 1x9}
      - {series: 'raftline_groups{job="kv",node="1",kind="a"}', values: 9x9}
      - {series: 'raftline_replicas_leading{job="kv",node="1",kind="a"}', values: 8x9}
      - {series: 'raftline_replicas_failed{job="kv",node="1",kind="a"}', values: 1x9}
      - {series: 'raftline_groups{job="kv",node="1",kind="b"}', values: 5x9}
      - {series: 'raftline_replicas_leading{job="kv",node="1",kind="b"}', values: 5x9}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RaftlineGroupsNoLeader",kind="a"}', value: 1}
          - {labels: '{alertname="RaftlineGroupsFailed",kind="a"}', value: 1}

  - name: groups that differ, hang, lack a member or are not compared
    interval: 1m
    input_series:
      - {series: 'raftline_replicas_differ{job="kv",node="1"}', values: 0x9}
      - {series: 'raftline_replicas_differ{job="kv",node="1",kind="a"}', values: 2x9}
      - {series: 'raftline_longest_hang_seconds{job="kv",node="1",kind="a"}', values: 61x9}
      - {series: 'raftline_member_silent{job="kv",node="1",kind="a",member="2"}', values: 7x9}
      - {series: 'raftline_compared_age_seconds{job="kv",node="1"}', values: 5x9}
      - {series: 'raftline_compared_age_seconds{job="kv",node="1",kind="a"}', values: 21601x9}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="RaftlineGroupsDiffer",kind="a"}', value: 1}
          - {labels: '{alertname="RaftlineGroupsHang",kind="a"}', value: 1}
          - {labels: '{alertname="RaftlineGroupsNotCompared",kind="a"}', value: 1}
          - {labels: '{alertname="RaftlineMemberSilent"}', value: 1}

  - name: new groups and slow Stores raise no alert
    interval: 1m
    input_series:
      - {series: 'raftline_health{job="kv",node="1"}', values: 0x9}
      - {series: 'raftline_has_leader{job="kv",node="1"}', values: 1x9}
      - {series: 'raftline_groups{job="kv",node="1",kind="a"}', values: 9x9}
      - {series: 'raftline_replicas_leading{job="kv",node="1",kind="a"}', values: 8x9}
      - {series: 'raftline_store_hangs{job="kv",node="1",kind="a"}', values: 1x9}
      - {series: 'raftline_longest_hang_seconds{job="kv",node="1",kind="a"}', values: 3x9}
    promql_expr_test:
      - expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: the disk of a shared database is full, and that of the log is not
    interval: 1m
    input_series:
      - {series: 'raftline_disk_full{job="kv",node="1"}', values: 0x9}
      - {series: 'raftline_store_disk_full{job="kv",node="1"}', values: 1x9}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RaftlineDiskFull",alertstate="firing"})
        eval_time: 8m
        exp_samples: [{value: 1}]

  - name: the destination of the archive fails, and leaves a gap
    interval: 1m
    input_series:
      - {series: 'raftline_archive_fails{job="kv",node="1"}', values: 0 1x4 0x4}
      - {series: 'raftline_archive_losses_total{job="kv",node="1"}', values: 0x5 1x4}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="RaftlineArchiveFails"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{alertname="RaftlineArchiveLoss"}', value: 1}]

  - name: one cluster evicts young keys, one has just got its first key, and one has none
    interval: 1m
    input_series:
      - {series: 'raftline_oldest_key_age_seconds{job="busy",node="1"}', values: 24x20}
      - {series: 'raftline_oldest_key_age_seconds{job="new",node="1"}', values: 1+60x20}
      - {series: 'raftline_oldest_key_age_seconds{job="idle",node="1"}', values: 0x20}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="RaftlineKeysEvicted",alertstate="firing"})
        eval_time: 18m
        exp_samples: [{labels: '{job="busy"}', value: 1}]
