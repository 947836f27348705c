# docs/monitoring.md#alerts explains these rules. They assume one Prometheus job for each cluster.
# With many groups, a series with the label `kind` covers the groups of that kind, and one without it the catalogue.
groups:
  - name: raftline
    rules:
      - alert: RaftlineNoLeader
        # The left side finds the clusters: jobs that had a node within a day, even if service discovery has dropped
        # all targets since. After that day, the alert lasts as long as the job has targets.
        # The right side finds working nodes. An unavailable node, or one whose disk hangs, may still name a leader.
        # With many groups, one failed group makes a node unavailable that is still ready.
        # It uses no range, so the result does not depend on the scrape interval.
        expr: >-
          (group by (job) (last_over_time(raftline_health[1d]))
          or (group by (job) (ALERTS{alertname="RaftlineNoLeader"}) and on (job) up))
          unless on (job) (raftline_has_leader == 1 unless raftline_disk_stalled == 1
          unless (raftline_health == 3 unless raftline_ready == 1))
        for: 30s
        # A leader that lasts for one scrape does not resolve the alert. Needs Prometheus 2.42.
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} has no working leader, and takes no writes"
          remedy: >-
            Run `raftctl status`. Start the voters that are down, or fix the network between them. Only if a majority is
            permanently lost, follow the runbook to recover the cluster.
          runbook: docs/troubleshooting.md#the-cluster-has-no-leader
      - alert: RaftlineMemberSilent
        expr: max by (job, member) (raftline_member_silent) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The leader cannot reach node {{ $labels.member }}
          remedy: >-
            Run `raftctl status`, then start the node or fix the network. If its machine is permanently lost, use
            `raftctl replace` or `raftctl remove`. Do not restart another node meanwhile.
          runbook: docs/troubleshooting.md#a-member-is-unreachable
      - alert: RaftlineSlowDisk
        # A write that never ends is in no histogram. The range holds several samples at one scrape a minute.
        expr: >-
          rate(raftline_log_write_seconds_sum[3m]) / rate(raftline_log_write_seconds_count[3m]) > 0.1
          or raftline_disk_stalled == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: A write of the log takes more than 100 ms on node {{ $labels.node }}
          remedy: Check what else uses the disk, or move the data directory to a faster disk.
          runbook: docs/troubleshooting.md#requests-are-slow-or-time-out
      - alert: RaftlineDiskFull
        expr: raftline_disk_full == 1 or raftline_store_disk_full == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The disk of node {{ $labels.node }} is nearly full
          remedy: >-
            Free some space or enlarge the disk, but delete nothing in the data directory. The node then continues
            automatically, which `raftctl status` confirms.
          runbook: docs/operations.md#a-disk-is-nearly-full
      - alert: RaftlineKeysEvicted
        # Unless it is evicted, the oldest key is more than ten minutes old before this fires.
        expr: min by (job, kind) (raftline_oldest_key_age_seconds > 0) < 600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Idempotency keys are forgotten after {{ $value | humanizeDuration }}, so a later retry is applied again
          remedy: End all retries within that time, or send keys only with the commands that need them.
          runbook: docs/guarantees.md#repeat-a-command-yourself
      - alert: RaftlineStoreHangs
        # `unless`, because the range is empty if a scrape is late.
        expr: raftline_store_hangs{kind=""} == 1 unless changes(raftline_applied_index[1m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The Store of node {{ $labels.node }} hangs
          remedy: Run `raftctl status`, and find out what the Store waits for.
          runbook: docs/troubleshooting.md#a-store-hangs
      - alert: RaftlineCertificateDue
        expr: raftline_certificate_due == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The certificate of node {{ $labels.node }} must be renewed
          remedy: Replace the certificate files. The node reloads them without a restart.
          runbook: docs/tls.md#renew-a-certificate
      - alert: RaftlineReplicasDiffer
        # A difference does not pass by itself, so there is no `for`. The value is the index.
        expr: max by (job) (raftline_replicas_differ_since_index and raftline_replicas_differ == 1)
        # Neither a restart nor a missed scrape resolves the alert.
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: The replicas of {{ $labels.job }} differ since index {{ printf "%.0f" $value }}
          agree: >-
            {{ range printf "max by (member) (raftline_member_agrees{job=%q,kind=''}) == 1" $labels.job | query | sortByLabel "member" }}node
            {{ .Labels.member }}; {{ else }}no quorum is known to agree{{ end }}
          differ: >-
            {{ range printf "max by (member) (raftline_member_differs{job=%q,kind=''}) == 1" $labels.job | query | sortByLabel "member" }}node
            {{ .Labels.member }}; {{ else }}see raftctl status{{ end }}
          remedy: >-
            Find the cause first, because the quorum can be wrong. `raftctl status` prints the `raftctl resync` command
            that repairs the diverged replicas.
          runbook: docs/comparing.md#when-replicas-differ
      - alert: RaftlineNotCompared
        # Six times the default of Checks::compare_every. A single node has nothing to compare with.
        expr: >-
          min by (job) (raftline_compared_age_seconds{kind=""}) > 6 * 3600
          and count by (job) (raftline_compared_age_seconds{kind=""}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The states of {{ $labels.job }} have not been compared for six hours
          remedy: Run `raftctl compare`. It names the members that are left out, and why.
          runbook: docs/comparing.md#compare-now
      - alert: RaftlineUnhealthy
        expr: max by (job) (raftline_health) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has not been healthy for ten minutes"
          remedy: Run `raftctl status`. It names each problem and its remedy.
          runbook: docs/troubleshooting.md#start-with-the-status
  - name: raftline-groups
    rules:
      - alert: RaftlineGroupsNoLeader
        # Leaders are also missing from the sum while groups are created, or a node is not scraped. No node is unavailable then.
        expr: >-
          max by (job, kind) (raftline_groups) - sum by (job, kind) (raftline_replicas_leading) > 0
          and on (job) raftline_health == 3
        for: 1m
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} groups of the kind {{ $labels.kind }} have no leader, and take no writes"
          remedy: Run `raftctl groups --unhealthy` to list the groups. Start their nodes, or repair their replicas.
          runbook: docs/groups-operations.md#a-group-has-lost-its-majority
      - alert: RaftlineGroupsFailed
        expr: raftline_replicas_failed > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas of the kind {{ $labels.kind }} have failed on node {{ $labels.node }}"
          remedy: Run `raftctl groups --unhealthy` to see the cause. Fix it, then run `raftctl retry`.
          runbook: docs/groups-operations.md#a-failed-store
      - alert: RaftlineGroupsHang
        expr: raftline_longest_hang_seconds > 60
        labels: {severity: critical}
        annotations:
          summary: A Store of the kind {{ $labels.kind }} hangs on node {{ $labels.node }}
          remedy: Run `raftctl groups --unhealthy` to find the group, and find out what its Store waits for.
          runbook: docs/troubleshooting.md#a-store-hangs
      - alert: RaftlineGroupsDiffer
        expr: max by (job, kind) (raftline_replicas_differ{kind!=""}) > 0
        keep_firing_for: 2m
        labels: {severity: critical}
        annotations:
          summary: The replicas of at least {{ $value }} groups of the kind {{ $labels.kind }} differ
          remedy: >-
            Find the cause first, because the quorum can be wrong. `raftctl compare` names the groups, and prints the
            `raftctl resync` commands that repair them.
          runbook: docs/comparing.md#when-replicas-differ
      - alert: RaftlineGroupsNotCompared
        expr: max by (job, kind) (raftline_compared_age_seconds{kind!=""}) > 6 * 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A group of the kind {{ $labels.kind }} has not been compared for six hours
          remedy: Run `raftctl compare`. It names the members that are left out, and why.
          runbook: docs/comparing.md#compare-now
      - alert: RaftlineArchiveFails
        expr: max by (job) (raftline_archive_fails) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The archive is behind or failing, so recent writes may have no backup
          remedy: Run `raftctl status`. It names the cause, and the newest time that can be restored.
          runbook: docs/archive.md#know-that-it-works
      - alert: RaftlineArchiveLoss
        expr: sum by (job) (increase(raftline_archive_losses_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: A part of the archived history cannot be restored
          remedy: Run `raftctl history` to see the gaps, and `raftctl verify` to find missing or corrupt objects.
          runbook: docs/archive.md#damage
