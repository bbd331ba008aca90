# Prometheus alerting rules for nodes that are scraped as the job mcpraft (see prometheus.yml).
# mcpraft_problems is the list that mcpraft status shows, and McpraftProblem covers all of it.
# Each alert has an action annotation; the manual has the details. alerts_test.yaml shows when each
# alert fires. To run those tests: promtool test rules alerts_test.yaml
groups:
  - name: mcpraft
    rules:
      - alert: McpraftProblem # every entry of mcpraft status, including the kinds of later releases
        expr: max by (namespace, cluster, level, kind, name, node, upstream) (mcpraft_problems) > 0
        for: 5m
        labels:
          severity: '{{ if eq $labels.level "fail" }}critical{{ else if eq $labels.level "notice" }}info{{ else }}warning{{ end }}'
        annotations:
          summary: "The cluster has a problem: {{ or $labels.name $labels.kind }}{{ with or $labels.upstream $labels.node }} at {{ . }}{{ end }}."
          action: Run `mcpraft status` to see the cause and the next step.

      # Missing data, which no node can report.
      - alert: McpraftClusterMissing # for a day after its last target has disappeared, or while no cluster has a target
        expr: >-
          group by (namespace, cluster) (last_over_time(up{job="mcpraft"}[1d])) unless group by (namespace, cluster) (up{job="mcpraft"})
          or absent_over_time(up{job="mcpraft"}[1d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no target for the cluster{{ with $labels.cluster }} {{ . }}{{ end }}, so no other alert can fire."
          action: Run `mcpraft status` to check the nodes, and check the service discovery of the job mcpraft.
      - alert: McpraftHealthUnknown
        expr: up{job="mcpraft"} == 1 unless on (namespace, cluster, instance) mcpraft_problems
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not export its problems, so most alerts cannot fire."
          action: Upgrade the node, and check that no relabeling rule drops mcpraft_problems. Until then, run `mcpraft status`.

      # The nodes.
      - alert: McpraftNodeDown # also if the target has disappeared, as that of a pending pod does
        expr: >-
          up{job="mcpraft"} == 0
          or max by (namespace, cluster, node) (mcpraft_problems{name=~"unreachable|data_lost"}) > 0 unless on (namespace, cluster) up{job="mcpraft"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ or $labels.instance $labels.node }} is not responding. A three-node cluster tolerates the loss of only one node."
          action: Run `mcpraft status` to see the cause and the next step. If it shows the node as ready, only the scrape fails, for example because its token has expired.
      - alert: McpraftNoLeader
        expr: max by (namespace, cluster, job, instance) (mcpraft_problems{name="no_leader"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot accept writes. If all nodes report this, a majority of the voters is unavailable."
          action: Run `mcpraft status` to see the next step. Leave the nodes that pass /readyz running and in the load balancer, because they still serve calls.
      - alert: McpraftLeaderFlaps
        expr: round(sum by (namespace, cluster) (increase(mcpraft_raft_terms_led_total[15m]))) > 3
        labels: {severity: warning}
        annotations:
          summary: The leader has changed {{ $value }} times in 15 minutes. Writes wait during each election.
          action: "Run `mcpraft top` to find an overloaded machine, and check the Replication row of the dashboard for a slow disk or network. Fix the cause."
      - alert: McpraftFollowerLags
        expr: mcpraft_read_staleness_seconds > 30 and mcpraft_raft_has_leader == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the leader for {{ $value | humanizeDuration }} and is serving stale data."
          action: "Check the LAG column of `mcpraft status`. If the node is not catching up, run `mcpraft doctor --config FILE` on its machine and restart it."
      - alert: McpraftNotReady # not for a node that still serves without a leader
        expr: max by (namespace, cluster, job, instance) (mcpraft_ready) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails /readyz, so load balancers send it no traffic."
          action: Run `mcpraft status` to see the reason.
      - alert: McpraftReadOnly
        expr: max by (namespace, cluster) (mcpraft_read_only) > 0
        labels: {severity: critical}
        annotations:
          summary: The replicated state differs between nodes and no majority agrees. The cluster is read-only.
          action: Run `mcpraft status`, and see docs/operations/troubleshooting.md for how to recover from diverged state.
      - alert: McpraftSlowCommits # also for a disk that is slow only part of the time
        expr: avg_over_time(mcpraft_raft_alarm{name="slow_disk"}[5m]) > 0.25
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Commits to the Raft log of {{ $labels.instance }} take longer than 250 ms. If the other nodes are faster, they serve its traffic.
          action: Run `mcpraft status` to see which nodes are affected. Stop other load on their disks, or move their data directories to faster disks.
      - alert: McpraftNodeAlarm # every alarm that McpraftSlowCommits and McpraftDurabilityAlarm do not cover
        expr: |
          max by (namespace, cluster, instance, name) (
            mcpraft_problems{local="true", name!~"|not_ready|slow_disk|archive|backup|backup_age|backup_key|verify|prune|history|gap"}
            or mcpraft_raft_alarm{name=~"certificate|tls_certificate|settings"} # the list has newer entries in their place
          ) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.name }}."
          action: Run `mcpraft status`. The alarm message explains what to do.
      - alert: McpraftCertificateEnds
        expr: mcpraft_cert_not_after_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. Without a valid certificate, the node cannot connect to its peers.
          action: Issue a new certificate with `mcpraft cluster cert issue NODE --replace` and copy it to the node. In Kubernetes, apply `mcpraft cluster cert secret` again.
      - alert: McpraftTLSCertificateEnds # every certificate that McpraftCertificateEnds does not cover
        expr: |
          mcpraft_tls_certificate_expiry_timestamp_seconds - time()
            and mcpraft_tls_certificate_renewal_timestamp_seconds < time()
            unless mcpraft_tls_certificate_expiry_timestamp_seconds{setting="listen.peer.tls", kind="leaf"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.setting }} on {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          action: Run `mcpraft status`, which explains how to replace this certificate.
      - alert: McpraftDiskLow # also for a disk that fills slowly
        expr: max by (namespace, cluster, job, instance) (mcpraft_problems{kind="disk_space", local="true"} or mcpraft_problems{name="disk", local="true"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} has 15% or less free space. At 5%, the node rejects new sessions and audited requests.
          action: Free space or enlarge the disk. See docs/operations/troubleshooting.md for how a node behaves on a full disk.
      - alert: McpraftDiskFills
        expr: predict_linear(mcpraft_system_disk_used_bytes[1h], 4 * 3600) > mcpraft_system_disk_total_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: At the last hour's growth rate, the disk of {{ $labels.instance }} will be full within 4 hours.
          action: Find out what is growing, then free space or enlarge the disk. See docs/operations/troubleshooting.md for how a node behaves on a full disk.

      # Problems that affect clients.
      - alert: McpraftUpstreamDown
        expr: max by (namespace, cluster, upstream) (mcpraft_problems{kind="upstream_down", level="fail"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The upstream {{ $labels.upstream }} is not responding. Calls to its tools fail.
          action: Run `mcpraft status` to see the cause and the next step. Then check the server with `mcpraft upstreams test {{ $labels.upstream }}`.
      - alert: McpraftSandboxUnenforced
        expr: mcpraft_sandbox_unenforced_commands > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not fully enforce the sandbox of {{ $value }} commands. A stdio server might be able to attack the node."
          action: Run `mcpraft doctor` to see what is missing, and see docs/guides/sandbox.md.
      - alert: McpraftErrors # denials and the bad requests of one user do not count
        expr: max by (namespace, cluster, upstream) (mcpraft_problems{kind="upstream_errors", level="fail"}) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Nearly all requests to {{ $labels.upstream }} are failing.
          action: Run `mcpraft status` to see the cause and the next step.
      - alert: McpraftSlow # p99 of tool calls over one hour
        expr: >-
          histogram_quantile(0.99, sum by (namespace, cluster, le) (rate(mcp_server_operation_duration_seconds_bucket{mcp_method_name="tools/call"}[1h])))
          > clamp_min(2 * histogram_quantile(0.99, sum by (namespace, cluster, le) (rate(mcp_server_operation_duration_seconds_bucket{mcp_method_name="tools/call"}[1h] offset 1w))), 0.5)
          and sum by (namespace, cluster) (rate(mcp_server_operation_duration_seconds_count{mcp_method_name="tools/call"}[1h])) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The p99 duration of tool calls is {{ $value | humanizeDuration }}, more than twice the value a week ago.
          action: Run `mcpraft top` to find the slow upstreams and tools, and `mcpraft pool ls` to see whether calls are waiting for a pool slot.
      - alert: McpraftDefinitionsChanged
        expr: max by (namespace, cluster, server) (label_replace(mcpraft_problems{kind="upstream_review"}, "server", "$1", "upstream", "(.*)")) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.server }} has new or changed tools, prompts or resources. Models read these definitions."
          action: Review the changes with `mcpraft tools review {{ $labels.server }}`, then run `tools approve` or `tools reject`. To hold changes until they are approved, use `upstreams set --pin changes`.
      - alert: McpraftTracesDropped
        expr: sum by (namespace, cluster, instance) (increase(mcpraft_trace_spans_total{outcome!="sent"}[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not deliver {{ $value | humanize }} spans in 10 minutes, so traces are incomplete. Calls are not delayed."
          action: Check the node's log for the cause. Make sure that the collector at telemetry.otlp.endpoint is running and keeping up, or lower telemetry.traces.sample.

      # Problems that affect recovery from the loss of all nodes.
      - alert: McpraftArchiveLags
        expr: max by (namespace, cluster) (mcpraft_wal_archive_lag_seconds) > 60 + 2 * max by (namespace, cluster) (mcpraft_wal_archive_flush_seconds)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The log archive is behind. If all nodes were lost, the last {{ $value | humanizeDuration }} of changes would be lost.
          action: Run `mcpraft pitr status`, and diagnose the destination with `mcpraft backup test-destination`.
      - alert: McpraftSpoolFills
        expr: max by (namespace, cluster, instance) (mcpraft_wal_spool_bytes / mcpraft_wal_spool_max_bytes) > 0.8
        labels: {severity: critical}
        annotations:
          summary: The archive spool of {{ $labels.instance }} is more than 80% full. If it fills up, history is lost.
          action: Diagnose the destination with `mcpraft backup test-destination` and repair it, or raise pitr.wal_archive.spool_max.
      - alert: McpraftHistoryLost
        expr: max by (namespace, cluster) (mcpraft_pitr_gaps) > 0
        labels: {severity: critical}
        annotations:
          summary: The log archive has gaps. Some points in time cannot be restored.
          action: Run `mcpraft pitr gaps` to list them.
      - alert: McpraftDurabilityAlarm
        expr: max by (namespace, cluster, name) (mcpraft_problems{name=~"archive|backup|backup_age|backup_key|verify|prune|history|gap"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The leader has raised the alarm {{ $labels.name }}. Data might not be recoverable if all nodes are lost.
          action: Run `mcpraft status` to read the alarm message, and see the table of alarms in docs/operations/backup.md.
      - alert: McpraftBackupOld
        expr: time() - max by (namespace, cluster) (mcpraft_backup_last_success_timestamp_seconds) > clamp_min(2 * max by (namespace, cluster) (mcpraft_backup_interval_seconds), 2 * 86400)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ if gt $value 1e9 }}There is no backup.{{ else }}The latest backup is {{ $value | humanizeDuration }} old.{{ end }}"
          action: Run `mcpraft backup run` and check its output.
      - alert: McpraftBackupUnverified
        expr: >-
          time() - max by (namespace, cluster, level) (mcpraft_backup_verify_last_success_timestamp_seconds)
          > on (namespace, cluster) group_left () clamp_min(2 * max by (namespace, cluster) (mcpraft_backup_verify_interval_seconds), 14 * 86400)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No backup has {{ if gt $value 1e9 }}ever passed verification at level {{ $labels.level }}{{ else }}passed verification at level {{ $labels.level }} for {{ $value | humanizeDuration }}{{ end }}. A restore might fail."
          action: Run `mcpraft backup verify --level {{ $labels.level }}` and check its output.
