# Like alerts_test.yaml, for the rules that span hours or days.
rule_files: [alerts.yaml]
evaluation_interval: 1h
tests:
  - name: McpraftCertificateEnds fires 30 days before expiry
    interval: 1h
    input_series:
      - {series: 'mcpraft_cert_not_after_timestamp_seconds{instance="node-1"}', values: 2595600x5} # 30 days and an hour
      - {series: 'mcpraft_cert_not_after_timestamp_seconds{instance="node-2"}', values: 31536000x5}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 1h}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 3h
        exp_samples: [{labels: 'ALERTS{alertname="McpraftCertificateEnds", alertstate="firing", instance="node-1", severity="warning"}', value: 1}]

  - name: McpraftTLSCertificateEnds fires from the renewal time, also after expiry, but not for the peer certificate
    interval: 1h
    input_series:
      - {series: 'mcpraft_tls_certificate_expiry_timestamp_seconds{instance="node-1", setting="listen.mcp.tls", kind="leaf"}', values: 14400x6}
      - {series: 'mcpraft_tls_certificate_renewal_timestamp_seconds{instance="node-1", setting="listen.mcp.tls", kind="leaf"}', values: 5400x6}
      - {series: 'mcpraft_tls_certificate_expiry_timestamp_seconds{instance="node-1", setting="listen.peer.tls", kind="leaf"}', values: 14400x6}
      - {series: 'mcpraft_tls_certificate_renewal_timestamp_seconds{instance="node-1", setting="listen.peer.tls", kind="leaf"}', values: 5400x6}
      - {series: 'mcpraft_tls_certificate_expiry_timestamp_seconds{instance="node-1", setting="cache.redis.cert_file", kind="leaf"}', values: 86400x6}
      - {series: 'mcpraft_tls_certificate_renewal_timestamp_seconds{instance="node-1", setting="cache.redis.cert_file", kind="leaf"}', values: 57600x6}
    alert_rule_test:
      - {alertname: McpraftTLSCertificateEnds, eval_time: 1h}
      - alertname: McpraftTLSCertificateEnds
        eval_time: 3h
        exp_alerts:
          - exp_labels: {instance: node-1, setting: listen.mcp.tls, kind: leaf, severity: warning}
            exp_annotations:
              summary: The leaf certificate of listen.mcp.tls on node-1 expires in 1h 0m 0s.
              action: Run `mcpraft status`, which explains how to replace this certificate.
      - alertname: McpraftTLSCertificateEnds
        eval_time: 5h
        exp_alerts:
          - exp_labels: {instance: node-1, setting: listen.mcp.tls, kind: leaf, severity: warning}
            exp_annotations:
              summary: The leaf certificate of listen.mcp.tls on node-1 has expired.
              action: Run `mcpraft status`, which explains how to replace this certificate.

  - name: McpraftSlow compares with a week ago, and ignores low traffic and constant slowness
    interval: 10m
    input_series: # a week is 1008 times 10 minutes
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="prod", mcp_method_name="tools/call", le="1"}', values: 0+600x1008 604800x20}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="prod", mcp_method_name="tools/call", le="10"}', values: 0+600x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="prod", mcp_method_name="tools/call", le="+Inf"}', values: 0+600x1030}
      - {series: 'mcp_server_operation_duration_seconds_count{cluster="prod", mcp_method_name="tools/call"}', values: 0+600x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="idle", mcp_method_name="tools/call", le="1"}', values: 0+6x1008 6048x20}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="idle", mcp_method_name="tools/call", le="10"}', values: 0+6x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="idle", mcp_method_name="tools/call", le="+Inf"}', values: 0+6x1030}
      - {series: 'mcp_server_operation_duration_seconds_count{cluster="idle", mcp_method_name="tools/call"}', values: 0+6x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="slow", mcp_method_name="tools/call", le="1"}', values: 0x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="slow", mcp_method_name="tools/call", le="10"}', values: 0+600x1030}
      - {series: 'mcp_server_operation_duration_seconds_bucket{cluster="slow", mcp_method_name="tools/call", le="+Inf"}', values: 0+600x1030}
      - {series: 'mcp_server_operation_duration_seconds_count{cluster="slow", mcp_method_name="tools/call"}', values: 0+600x1030}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 168h}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 170h
        exp_samples: [{labels: 'ALERTS{alertname="McpraftSlow", alertstate="firing", cluster="prod", severity="warning"}', value: 1}]

  - name: McpraftBackupOld after two days, or twice the scheduled interval if that is longer
    interval: 1h
    input_series:
      - {series: 'mcpraft_backup_last_success_timestamp_seconds{cluster="prod", instance="node-1"}', values: 3600x60}
      - {series: 'mcpraft_backup_interval_seconds{cluster="prod", instance="node-1"}', values: 21600x60}
      - {series: 'mcpraft_backup_last_success_timestamp_seconds{cluster="weekly", instance="other"}', values: 3600x60}
      - {series: 'mcpraft_backup_interval_seconds{cluster="weekly", instance="other"}', values: 604800x400}
    alert_rule_test:
      - {alertname: McpraftBackupOld, eval_time: 50h}
      - alertname: McpraftBackupOld
        eval_time: 51h
        exp_alerts:
          - exp_labels: {cluster: prod, severity: warning}
            exp_annotations:
              summary: The latest backup is 2d 2h 0m 0s old.
              action: Run `mcpraft backup run` and check its output.

  - name: McpraftBackupUnverified by level, after two weeks or twice the scheduled interval
    interval: 1h
    input_series:
      - {series: 'mcpraft_backup_verify_last_success_timestamp_seconds{instance="node-1", level="drill"}', values: 0x400}
      - {series: 'mcpraft_backup_verify_last_success_timestamp_seconds{instance="node-1", level="files"}', values: 0+3600x400}
      - {series: 'mcpraft_backup_verify_interval_seconds{instance="node-1"}', values: 604800x400}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}', eval_time: 336h}
      - expr: ALERTS{alertstate="firing", alertname!~"Mcpraft(Problem|ClusterMissing|HealthUnknown)"}
        eval_time: 348h
        exp_samples: [{labels: 'ALERTS{alertname="McpraftBackupUnverified", alertstate="firing", level="drill", severity="warning"}', value: 1}]
