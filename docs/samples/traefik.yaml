# Traefik in front of the MCP ports of three nodes. This is a dynamic configuration; start Traefik with:
#   --providers.file.filename=/etc/traefik/mcpraft.yaml --entryPoints.websecure.address=:443
# Traefik sends the client address as X-Forwarded-For, so list this machine in mcp.trusted_proxies.
tls:
  certificates:
    - {certFile: /etc/traefik/mcp.crt, keyFile: /etc/traefik/mcp.key}
http:
  routers:
    mcpraft:
      rule: Host(`mcp.example.org`)
      entryPoints: [websecure]
      tls: {}
      middlewares: [mcpraft-retry]
      service: mcpraft
  middlewares:
    # Try another node if the connection fails.
    mcpraft-retry:
      retry: {attempts: 3}
  services:
    mcpraft:
      loadBalancer:
        serversTransport: mcpraft
        healthCheck: {path: /readyz, interval: 2s, timeout: 1s}
        servers:
          - url: https://node-1:7440
          - url: https://node-2:7440
          - url: https://node-3:7440
  serversTransports:
    mcpraft:
      rootCAs: [/etc/mcpraft/ca.crt]
      forwardingTimeouts: {dialTimeout: 2s}
      # Required with retry. Over HTTP/2, that middleware can turn a status such as 401 into 200.
      disableHTTP2: true
