# One of three nodes. Only advertise differs between them. The node name defaults to the host name.
cluster: {name: prod, bootstrap_expect: 3, join: [node-1:7442, node-2:7442, node-3:7442]}
listen:
  mcp: {addr: 0.0.0.0:7440, tls: node}
  admin: {addr: 0.0.0.0:7441, tls: node}
  peer: {addr: 0.0.0.0:7442, tls: node, advertise: node-1:7442}
tls: {profiles: {node: {cert_file: /etc/mcpraft/node.crt, key_file: /etc/mcpraft/node.key, ca_file: /etc/mcpraft/ca.crt}}}
auth: {bootstrap_token_file: /etc/mcpraft/token, key_file: /etc/mcpraft/keys}
