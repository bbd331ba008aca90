# With cert-manager and the Prometheus Operator, where the platform chooses the user.
image: {digest: "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
certManager: {enabled: true, hosts: [mcp.example.org]}
monitoring: {serviceMonitor: true, tokenSecret: metrics, rules: true, dashboard: true, labels: {release: prometheus}}
