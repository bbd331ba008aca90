# Tests when each rule in alerts.yaml fires and when it does not: promtool test rules alerts_test.yaml
# Series notation: 1x5 is 1 repeated five more times; 0+6x10 is 0, 6, 12 and so on; _x5 is five gaps.
# The first three tests cover the general alerts, which the other tests ignore.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: McpraftProblem fires once for any kind, and its level is the severity
    interval: 1m
    input_series:
      - {series: 'up{job="mcpraft", namespace="mcp", instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_problems{level="fail", kind="cluster", namespace="mcp", instance="node-1"}', values: 0x10}
      - {series: 'mcpraft_problems{level="fail", kind="future", upstream="crm", namespace="mcp", instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_problems{level="fail", kind="future", upstream="crm", namespace="mcp", instance="node-2"}', values: 1x10}
      - {series: 'mcpraft_problems{level="unknown", kind="cluster", namespace="mcp", instance="node-1"}', values: 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="McpraftProblem", alertstate="firing", namespace="mcp", level="fail", kind="future", upstream="crm", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="McpraftProblem", alertstate="firing", namespace="mcp", level="unknown", kind="cluster", severity="warning"}', value: 1}

  - name: A cluster, a node and the list of problems disappear
    interval: 1m
    input_series:
      - {series: 'up{job="mcpraft", namespace="mcp", cluster="gone", instance="a"}', values: 1 stale}
      - {series: 'up{job="mcpraft", namespace="mcp", cluster="old", instance="b"}', values: 1x20}
      - {series: 'up{job="mcpraft", namespace="mcp", cluster="prod", instance="c"}', values: 1x20}
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="unreachable", node="n3", namespace="mcp", cluster="prod", instance="c"}', values: 1x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="McpraftProblem"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="McpraftClusterMissing", alertstate="firing", namespace="mcp", cluster="gone", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="McpraftHealthUnknown", alertstate="firing", job="mcpraft", namespace="mcp", cluster="old", instance="b", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="McpraftNodeDown", alertstate="firing", namespace="mcp", cluster="prod", node="n3", severity="critical"}', value: 1}

  - name: McpraftClusterMissing fires without any target
    interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: 1x10}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftClusterMissing", alertstate="firing", job="mcpraft", severity="critical"}', value: 1}]

  - name: McpraftNodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="mcpraft", instance="node-1"}', values: 1x10}
      - {series: 'up{job="mcpraft", instance="node-2"}', values: 1x5 0x4}
      - {series: 'up{job="other", instance="node-3"}', values: 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 6m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftNodeDown", alertstate="firing", job="mcpraft", instance="node-2", severity="critical"}', value: 1}]

  - name: McpraftNoLeader fires without a second alert for the resulting lag
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="no_leader", instance="node-2"}', values: _x6 1x4}
      - {series: 'mcpraft_raft_has_leader{instance="node-2"}', values: 1x5 0x4}
      - {series: 'mcpraft_read_staleness_seconds{instance="node-2"}', values: 0x5 60+60x4}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 6m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 10m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftNoLeader", alertstate="firing", instance="node-2", severity="critical"}', value: 1}]

  - name: McpraftLeaderFlaps fires after four changes, two of them on one node, but not after three
    interval: 1m
    input_series:
      - {series: 'mcpraft_raft_terms_led_total{cluster="prod", instance="node-1"}', values: 1x5 2x5 3x20}
      - {series: 'mcpraft_raft_terms_led_total{cluster="prod", instance="node-2"}', values: 0x7 1x24}
      - {series: 'mcpraft_raft_terms_led_total{cluster="prod", instance="node-3"}', values: 0x12 1x19}
      - {series: 'mcpraft_raft_terms_led_total{cluster="test", instance="other"}', values: 5x10 8x21}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 12m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 15m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftLeaderFlaps", alertstate="firing", cluster="prod", severity="warning"}', value: 1}]
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 30m}

  - name: McpraftFollowerLags
    interval: 1m
    input_series:
      - {series: 'mcpraft_raft_has_leader{instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_raft_has_leader{instance="node-2"}', values: 1x10}
      - {series: 'mcpraft_read_staleness_seconds{instance="node-1"}', values: 0.5x3 45 0.5x6}
      - {series: 'mcpraft_read_staleness_seconds{instance="node-2"}', values: 0.5x3 60+60x6}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 5m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 6m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftFollowerLags", alertstate="firing", instance="node-2", severity="warning"}', value: 1}]

  - name: McpraftNotReady omits a node that still serves
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="not_ready", node="n1", local="true", instance="node-1"}', values: _x5 1x5}
      - {series: 'mcpraft_ready{instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_ready{instance="node-2"}', values: 1x4 0x5}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 6m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftNotReady", alertstate="firing", instance="node-2", severity="critical"}', value: 1}]

  - name: McpraftReadOnly
    interval: 1m
    input_series:
      - {series: 'mcpraft_read_only{cluster="prod", instance="node-1"}', values: 0x2 1x5}
      - {series: 'mcpraft_read_only{cluster="prod", instance="node-2"}', values: 0x2 1x5}
      - {series: 'mcpraft_read_only{cluster="test", instance="other"}', values: 0x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 2m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftReadOnly", alertstate="firing", cluster="prod", severity="critical"}', value: 1}]

  - name: McpraftNodeAlarm for node problems, McpraftDurabilityAlarm for backups and the archive
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="clock", node="n1", local="true", instance="node-1"}', values: _x2 1x8}
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="clock", node="n1", local="false", instance="node-2"}', values: _x2 1x8}
      - {series: 'mcpraft_problems{level="fail", kind="cluster", name="backup_age", node="n1", local="true", instance="node-1"}', values: _x2 1x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 2m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftNodeAlarm", alertstate="firing", instance="node-1", name="clock", severity="warning"}', value: 1}]
      - expr: ALERTS{alertstate="firing", alertname!~"McpraftNodeAlarm|Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 7m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftDurabilityAlarm", alertstate="firing", name="backup_age", severity="critical"}', value: 1}]

  - name: McpraftSlowCommits fires for a lasting or recurring alarm, but not for one stall
    interval: 1m
    input_series:
      - {series: 'mcpraft_raft_alarm{instance="node-1", name="slow_disk"}', values: 0x5 1x9 0x10}
      - {series: 'mcpraft_raft_alarm{instance="node-2", name="slow_disk"}', values: 0x5 1 0 1 0 1 0 1 0x12}
      - {series: 'mcpraft_raft_alarm{instance="node-3", name="slow_disk"}', values: 0x8 1 0x15}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 7m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 11m
        exp_samples:
          - {labels: 'ALERTS{alertname="McpraftSlowCommits", alertstate="firing", instance="node-1", name="slow_disk", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="McpraftSlowCommits", alertstate="firing", instance="node-2", name="slow_disk", severity="warning"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 22m}

  - name: McpraftDiskLow fires for a disk that does not grow
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="warn", kind="disk_space", node="n1", local="true", instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_problems{level="warn", kind="disk_space", node="n1", local="false", instance="node-2"}', values: 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 4m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 5m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftDiskLow", alertstate="firing", instance="node-1", severity="warning"}', value: 1}]

  - name: McpraftDiskFills follows the last hour's trend, not how full the disk is
    interval: 1m
    input_series:
      - {series: 'mcpraft_system_disk_total_bytes{instance="node-1"}', values: 1000x120}
      - {series: 'mcpraft_system_disk_used_bytes{instance="node-1"}', values: 500x59 500+3x60}
      - {series: 'mcpraft_system_disk_total_bytes{instance="node-2"}', values: 1000x120}
      - {series: 'mcpraft_system_disk_used_bytes{instance="node-2"}', values: 950x120}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 1h}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 2h
        exp_samples: [{labels: 'ALERTS{alertname="McpraftDiskFills", alertstate="firing", instance="node-1", severity="warning"}', value: 1}]

  - name: McpraftSandboxUnenforced
    interval: 1m
    input_series:
      - {series: 'mcpraft_sandbox_unenforced_commands{instance="node-1"}', values: 2x20}
      - {series: 'mcpraft_sandbox_unenforced_commands{instance="node-2"}', values: 0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 14m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 15m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftSandboxUnenforced", alertstate="firing", instance="node-1", severity="warning"}', value: 1}]

  - name: McpraftUpstreamDown fires once for each upstream, but not for a fallback
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="fail", kind="upstream_down", upstream="gone", instance="node-1"}', values: _x3 1x8}
      - {series: 'mcpraft_problems{level="fail", kind="upstream_down", upstream="gone", instance="node-2"}', values: _x3 1x8}
      - {series: 'mcpraft_problems{level="warn", kind="upstream_degraded", upstream="two", instance="node-1"}', values: 1x10}
      - {series: 'mcpraft_problems{level="fail", kind="upstream_down", upstream="files", instance="node-2"}', values: _x3 1x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 4m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="McpraftUpstreamDown", alertstate="firing", upstream="gone", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="McpraftUpstreamDown", alertstate="firing", upstream="files", severity="critical"}', value: 1}

  - name: McpraftErrors ignores denials and warnings
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="fail", kind="upstream_errors", upstream="crm", instance="node-1"}', values: _x1 1x40}
      - {series: 'mcpraft_problems{level="warn", kind="upstream_errors", upstream="wiki", instance="node-1"}', values: 1x40}
      - {series: 'mcp_server_operation_duration_seconds_count{mcp_method_name="tools/call", error_type="forbidden"}', values: 0+90x40}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 10m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 12m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftErrors", alertstate="firing", upstream="crm", severity="critical"}', value: 1}]

  - name: McpraftDefinitionsChanged
    interval: 1m
    input_series:
      - {series: 'mcpraft_problems{level="notice", kind="upstream_review", upstream="crm", instance="node-1"}', values: _x3 1x5}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 2m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftDefinitionsChanged", alertstate="firing", server="crm", severity="info"}', value: 1}]

  - name: McpraftTracesDropped fires after ten minutes of drops
    interval: 1m
    input_series:
      - {series: 'mcpraft_trace_spans_total{instance="node-1", outcome="sent"}', values: 0+100x40}
      - {series: 'mcpraft_trace_spans_total{instance="node-1", outcome="dropped"}', values: 0x5 1+10x34}
      - {series: 'mcpraft_trace_spans_total{instance="node-2", outcome="sent"}', values: 0+100x40}
      - {series: 'mcpraft_trace_spans_total{instance="node-2", outcome="refused"}', values: 0x5 8x34}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 15m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 17m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftTracesDropped", alertstate="firing", instance="node-1", severity="warning"}', value: 1}]

  - name: McpraftArchiveLags fires later with a longer flush interval
    interval: 1m
    input_series:
      - {series: 'mcpraft_wal_archive_lag_seconds{cluster="prod", instance="node-1"}', values: 5x2 60+60x8}
      - {series: 'mcpraft_wal_archive_flush_seconds{cluster="prod", instance="node-1"}', values: 10x10}
      - {series: 'mcpraft_wal_archive_lag_seconds{cluster="test", instance="other"}', values: 5x2 60+60x8}
      - {series: 'mcpraft_wal_archive_flush_seconds{cluster="test", instance="other"}', values: 300x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 4m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 5m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftArchiveLags", alertstate="firing", cluster="prod", severity="warning"}', value: 1}]

  - name: McpraftSpoolFills
    interval: 1m
    input_series:
      - {series: 'mcpraft_wal_spool_bytes{instance="node-1"}', values: 70+5x5}
      - {series: 'mcpraft_wal_spool_max_bytes{instance="node-1"}', values: 100x5}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 2m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftSpoolFills", alertstate="firing", instance="node-1", severity="critical"}', value: 1}]

  - name: McpraftHistoryLost
    interval: 1m
    input_series:
      - {series: 'mcpraft_pitr_gaps{cluster="prod", instance="node-1"}', values: 0x2 1x3}
      - {series: 'mcpraft_pitr_gaps{cluster="test", instance="other"}', values: 0x6}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 2m}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3m
        exp_samples: [{labels: 'ALERTS{alertname="McpraftHistoryLost", alertstate="firing", cluster="prod", severity="critical"}', value: 1}]
