# One node alone in a container, in plain text: publish its ports on loopback, or put TLS in front.
# For anything else, mount your own file in the place of this one.
node: {name: node-1} # a container's host name is another one each time
cluster: {bootstrap_expect: 1}
listen:
  mcp: {addr: "0.0.0.0:7440", advertise: "127.0.0.1:7440", tls: "off"}
  admin: {addr: "0.0.0.0:7441", advertise: "127.0.0.1:7441", tls: "off"}
auth:
  bootstrap_token_file: /var/lib/mcpraft/token # made at the first start
  public_url: http://127.0.0.1:7440
access: {mode: enforce} # nobody may use anything without a role
