# One small node behind a proxy that ends TLS, under a name that YAML could take for something else.
replicas: 1
fullnameOverride: "no"
storage: {size: 2Gi}
resources: null
config:
  listen: {mcp: {tls: "off"}, admin: {tls: "off"}}
  audit: {keep_bytes: 256MiB}
monitoring: {serviceMonitor: true, tokenSecret: metrics}
