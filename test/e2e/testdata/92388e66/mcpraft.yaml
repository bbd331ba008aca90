version: 1
node: {name: released-1, data_dir: @HERE@/data}
cluster: {name: released, bootstrap_expect: 1}
listen:
  mcp: {addr: "@MCP@"}
  admin: {addr: "@ADMIN@"}
  peer: {addr: "@PEER@"}
auth:
  bootstrap_token_file: @HERE@/etc/token
  public_url: http://127.0.0.1:25702
  sign_in:
    issuers: [corp]
    cimd: false
    clients: {agent: {client_secret_file: @HERE@/etc/agent.secret}}
  issuers:
    corp:
      issuer: http://127.0.0.1:25700
      jwks_url: http://127.0.0.1:25700/jwks
      audience: [gateway]
      admin_audience: gateway-admin
      claims: {subject: oid, groups: groups}
      login: {client_id: mcpraft, client_secret_file: @HERE@/etc/corp.secret}
      id_jag: true
      scim: {token_file: @HERE@/etc/scim.secret, groups: displayName}
access: {mode: enforce}
encryption: {mode: encrypt}
keys:
  root: {kms: {program: {command: [@KMS@, @HERE@/etc/kms-new.key], key: released}}}
  rotation: 3650
upstreams: {allow_private: true}
backup:
  destination: {type: local, path: @HERE@/backup}
  encryption: {cipher: aes_gcm, rotate_days: 0, key_files: [@HERE@/etc/backup.keys]}
  retention: {days: 36500}
  prune: false
  schedule: ""
  verify: {schedule: ""}
pitr: {wal_archive: {flush: 1s}, retention: 3650d}
storage: {ballast: 0B}
