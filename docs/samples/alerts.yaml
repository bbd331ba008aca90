# Prometheus alerting rules for nodes that are scraped as the job mcpraft (see prometheus.yml).
# Each alert has an action annotation; the manual has the details. alerts_test.yaml shows when each
# alert fires. To run those tests: promtool test rules alerts_test.yaml
groups:
  - name: mcpraft
    rules:
      - alert: McpraftNodeDown
        expr: up{job="mcpraft"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is not responding. A three-node cluster tolerates the loss of only one node."
          action: Check the node's log for the cause and restart the node, or run `mcpraft doctor --config FILE` on its machine.
      - alert: McpraftNoLeader
        expr: mcpraft_raft_has_leader == 0
        for: 30s
        annotations:
          summary: "{{ $labels.instance }} has no leader and cannot accept writes. If all nodes report this, a majority of the voters is unavailable."
          action: Restart the unavailable nodes or repair the network between them. `mcpraft status` lists them.
      - alert: McpraftLeaderFlaps
        expr: round(sum by (cluster) (increase(mcpraft_raft_terms_led_total[15m]))) > 3
        annotations:
          summary: The leader has changed {{ $value }} times in 15 minutes. Writes wait during each election.
          action: "Run `mcpraft top` to find an overloaded machine, and check the Replication row of the dashboard for a slow disk or network. Fix the cause, or stop that node until it is fixed."
      - alert: McpraftFollowerLags
        expr: mcpraft_read_staleness_seconds > 30 and mcpraft_raft_has_leader == 1
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} has not caught up with the leader for {{ $value | humanizeDuration }} and is serving stale data."
          action: "Check the LAG column of `mcpraft status`. If the node is not catching up, run `mcpraft doctor --config FILE` on its machine and restart it."
      - alert: McpraftNotReady
        expr: mcpraft_ready == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is not ready and should not receive traffic."
          action: Run `mcpraft status` to see the reason.
      - alert: McpraftReadOnly
        expr: max by (cluster) (mcpraft_read_only) > 0
        annotations:
          summary: The replicated state differs between nodes and no majority agrees. The cluster is read-only.
          action: Run `mcpraft status`, and see docs/operations/troubleshooting.md for how to recover from diverged state.
      - alert: McpraftSlowCommits # also for a disk that is slow only part of the time
        expr: avg_over_time(mcpraft_raft_alarm{name="slow_disk"}[5m]) > 0.25
        for: 1m
        annotations:
          summary: Commits to the Raft log of {{ $labels.instance }} take longer than 250 ms. If the other nodes are faster, they serve its traffic.
          action: Run `mcpraft status` to see which nodes are affected. Stop other load on their disks, or move their data directories to faster disks.
      - alert: McpraftNodeAlarm # every alarm that McpraftSlowCommits and McpraftDurabilityAlarm do not cover
        expr: max by (cluster, instance, name) (mcpraft_raft_alarm{name!~"slow_disk|archive|backup|backup_age|backup_key|verify|prune|history|gap"}) > 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} has raised the alarm {{ $labels.name }}."
          action: Run `mcpraft status`. The alarm message explains what to do.
      - alert: McpraftCertificateEnds
        expr: mcpraft_cert_not_after_timestamp_seconds - time() < 30 * 86400
        for: 1h
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}. Without a valid certificate, the node cannot connect to its peers.
          action: Issue a new certificate with `mcpraft cluster cert issue NODE --replace` and copy it to the node. In Kubernetes, apply `mcpraft cluster cert secret` again.
      - alert: McpraftTLSCertificateEnds # every certificate that McpraftCertificateEnds does not cover
        expr: |
          mcpraft_tls_certificate_expiry_timestamp_seconds - time()
            and mcpraft_tls_certificate_renewal_timestamp_seconds < time()
            unless mcpraft_tls_certificate_expiry_timestamp_seconds{setting="listen.peer.tls", kind="leaf"}
        for: 5m
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.setting }} on {{ $labels.instance }} {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}.
          action: Run `mcpraft status`, which explains how to replace this certificate.
      - alert: McpraftDiskLow # also for a disk that fills slowly
        expr: mcpraft_raft_disk_free_ratio <= 0.15
        for: 5m
        annotations:
          summary: The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free space. At 5%, the node rejects new sessions and audited requests.
          action: Free space or enlarge the disk. See docs/operations/troubleshooting.md for how a node behaves on a full disk.
      - alert: McpraftDiskFills
        expr: predict_linear(mcpraft_system_disk_used_bytes[1h], 4 * 3600) > mcpraft_system_disk_total_bytes
        for: 15m
        annotations:
          summary: At the last hour's growth rate, the disk of {{ $labels.instance }} will be full within 4 hours.
          action: Find out what is growing, then free space or enlarge the disk. See docs/operations/troubleshooting.md for how a node behaves on a full disk.

      # Problems that affect clients.
      - alert: McpraftUpstreamDown # as seen by the leader, which connects to all upstreams; for a stdio server, by its node
        expr: >-
          max by (cluster, upstream) (
            mcpraft_upstream_healthy{target!~"https?://.*"}
            or mcpraft_upstream_healthy and on (cluster, instance) mcpraft_raft_is_leader == 1
          ) == 0
        for: 2m
        annotations:
          summary: The upstream {{ $labels.upstream }} is not responding. Calls to its tools fail.
          action: Run `mcpraft upstreams show {{ $labels.upstream }}` to see the reason. Restart the server, then check it with `mcpraft upstreams test {{ $labels.upstream }}`.
      - alert: McpraftSandboxUnenforced
        expr: mcpraft_sandbox_unenforced_commands > 0
        for: 15m
        annotations:
          summary: "{{ $labels.instance }} does not fully enforce the sandbox of {{ $value }} commands. A stdio server might be able to attack the node."
          action: Run `mcpraft doctor` to see what is missing, and see docs/guides/sandbox.md.
      - alert: McpraftErrors # needs more than 15 errors in 5 minutes; errors reported by tools do not count
        expr: >-
          sum by (cluster) (rate(mcp_server_operation_duration_seconds_count{error_type!~"|tool_error"}[5m]))
          / sum by (cluster) (rate(mcp_server_operation_duration_seconds_count[5m])) > 0.05
          and sum by (cluster) (rate(mcp_server_operation_duration_seconds_count{error_type!~"|tool_error"}[5m])) > 0.05
        for: 10m
        annotations:
          summary: "{{ $value | humanizePercentage }} of client requests are failing."
          action: Run `mcpraft top` to see the affected upstreams and tools, and `mcpraft audit ls --outcome refused` to see who was denied and why.
      - alert: McpraftSlow # p99 of tool calls over one hour
        expr: >-
          histogram_quantile(0.99, sum by (cluster, le) (rate(mcp_server_operation_duration_seconds_bucket{mcp_method_name="tools/call"}[1h])))
          > clamp_min(2 * histogram_quantile(0.99, sum by (cluster, le) (rate(mcp_server_operation_duration_seconds_bucket{mcp_method_name="tools/call"}[1h] offset 1w))), 0.5)
          and sum by (cluster) (rate(mcp_server_operation_duration_seconds_count{mcp_method_name="tools/call"}[1h])) > 0.1
        for: 15m
        annotations:
          summary: The p99 duration of tool calls is {{ $value | humanizeDuration }}, more than twice the value a week ago.
          action: Run `mcpraft top` to find the slow upstreams and tools, and `mcpraft pool ls` to see whether calls are waiting for a pool slot.
      - alert: McpraftDefinitionsChanged
        expr: max by (cluster, server) (mcpraft_tools_unapproved) > 0
        annotations:
          summary: "{{ $labels.server }} has {{ $value }} new or changed tools, prompts or resources. Models read these definitions."
          action: Review the changes with `mcpraft tools review {{ $labels.server }}`, then run `tools approve` or `tools reject`. To hold changes until they are approved, use `upstreams set --pin changes`.
      - alert: McpraftTracesDropped
        expr: sum by (cluster, instance) (increase(mcpraft_trace_spans_total{outcome!="sent"}[10m])) > 0
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} could not deliver {{ $value | humanize }} spans in 10 minutes, so traces are incomplete. Calls are not delayed."
          action: Check the node's log for the cause. Make sure that the collector at telemetry.otlp.endpoint is running and keeping up, or lower telemetry.traces.sample.

      # Problems that affect recovery from the loss of all nodes.
      - alert: McpraftArchiveLags
        expr: max by (cluster) (mcpraft_wal_archive_lag_seconds) > 60 + 2 * max by (cluster) (mcpraft_wal_archive_flush_seconds)
        for: 1m
        annotations:
          summary: The log archive is behind. If all nodes were lost, the last {{ $value | humanizeDuration }} of changes would be lost.
          action: Run `mcpraft pitr status`, and diagnose the destination with `mcpraft backup test-destination`.
      - alert: McpraftSpoolFills
        expr: max by (cluster, instance) (mcpraft_wal_spool_bytes / mcpraft_wal_spool_max_bytes) > 0.8
        annotations:
          summary: The archive spool of {{ $labels.instance }} is more than 80% full. If it fills up, history is lost.
          action: Diagnose the destination with `mcpraft backup test-destination` and repair it, or raise pitr.wal_archive.spool_max.
      - alert: McpraftHistoryLost
        expr: max by (cluster) (mcpraft_pitr_gaps) > 0
        annotations:
          summary: The log archive has gaps. Some points in time cannot be restored.
          action: Run `mcpraft pitr gaps` to list them.
      - alert: McpraftDurabilityAlarm
        expr: max by (cluster, name) (mcpraft_raft_alarm{name=~"archive|backup|backup_age|backup_key|verify|prune|history|gap"}) > 0
        for: 5m
        annotations:
          summary: The leader has raised the alarm {{ $labels.name }}. Data might not be recoverable if all nodes are lost.
          action: Run `mcpraft status` to read the alarm message, and see the table of alarms in docs/operations/backup.md.
      - alert: McpraftBackupOld
        expr: time() - max by (cluster) (mcpraft_backup_last_success_timestamp_seconds) > clamp_min(2 * max by (cluster) (mcpraft_backup_interval_seconds), 2 * 86400)
        for: 15m
        annotations:
          summary: "{{ if gt $value 1e9 }}There is no backup.{{ else }}The latest backup is {{ $value | humanizeDuration }} old.{{ end }}"
          action: Run `mcpraft backup run` and check its output.
      - alert: McpraftBackupUnverified
        expr: >-
          time() - max by (cluster, level) (mcpraft_backup_verify_last_success_timestamp_seconds)
          > on (cluster) group_left () clamp_min(2 * max by (cluster) (mcpraft_backup_verify_interval_seconds), 14 * 86400)
        for: 1h
        annotations:
          summary: "No backup has {{ if gt $value 1e9 }}ever passed verification at level {{ $labels.level }}{{ else }}passed verification at level {{ $labels.level }} for {{ $value | humanizeDuration }}{{ end }}. A restore might fail."
          action: Run `mcpraft backup verify --level {{ $labels.level }}` and check its output.
