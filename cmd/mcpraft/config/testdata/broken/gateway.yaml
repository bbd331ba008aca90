mcp:
  allowed_origins: [https://app.example, https://app.example/path, app.example]
  trusted_proxies: [10.0.0.0/8, proxy.example, 0.0.0.0/0]
  request_timeout: 2h
  max_requests: 0
upstreams:
  secrets:
    search: {}
    maps: {file: token, header: X-Key}
    mail: {file: /etc/mail.token, header: Mcp-Session-Id}
    agent: {aws: {}}
    both: {file: /etc/token, header: X-Key, scheme: Basic, aws: {region: us-west-2, service: lambda, hosts: [a.example]}}
    wrong:
      aws:
        region: US West
        service: lambda
        hosts: ["https://a.example/mcp", "*.amazonaws.com", "a.example:8443"]
        access_key_file: key
  pool: {}
  dns_server: consul.example
