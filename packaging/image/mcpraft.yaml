# A single node in a container, without TLS. Publish its ports on loopback, or terminate TLS in
# front of it. For any other setup, mount your own file over this one.
node: {name: node-1} # the host name changes with each container
cluster: {bootstrap_expect: 1}
listen:
  mcp: {addr: "0.0.0.0:7440", advertise: "127.0.0.1:7440", tls: "off"}
  admin: {addr: "0.0.0.0:7441", advertise: "127.0.0.1:7441", tls: "off"}
auth:
  bootstrap_token_file: /var/lib/mcpraft/token # created on first start
  public_url: http://127.0.0.1:7440
