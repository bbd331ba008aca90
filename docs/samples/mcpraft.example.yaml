# yaml-language-server: $schema=./mcpraft.schema.json
#
# This file lists every configuration key with its default value, so it behaves
# like an empty file. Later sources override earlier ones: these defaults, each
# --config FILE in order, environment variables
# (MCPRAFT_LISTEN__MCP__ADDR sets listen.mcp.addr), and --set KEY=VALUE.
# Run "mcpraft config validate FILE" to check a file, and
# "mcpraft config show --origin" to see where each value came from.
# A running node does not reload this file. It does reload the referenced files
# for certificates, upstream secrets, commands and S3 keys.

# Format version of this file.
version: 1

# Name and data directory of this node.
node:
  # Name of this node: a-z, 0-9 and -, at most 63 characters. Empty: the host name up to
  # its first dot.
  name: ""
  # Absolute path of the directory that holds all data of this node.
  data_dir: /var/lib/mcpraft
  # This node serves one user's machine, as mcpraft setup installs it. It accepts stdio
  # servers that clients on this machine run, needs only 51 MiB of free disk space, and
  # gives its own stdio servers the display and the agents of the current login.
  laptop: false

# Listen addresses of this node, as host:port. Addresses other than loopback require a
# TLS profile.
listen:
  # Listener for MCP clients: Streamable HTTP, WebSocket, and HTTP+SSE if mcp.sse is
  # enabled.
  mcp:
    # host:port. An empty host, 0.0.0.0 or [::] listens on every interface.
    addr: 127.0.0.1:7440
    # Name of a TLS profile. Empty: plain text, on loopback only. off: plain text on any
    # address, for use behind a proxy or sidecar that terminates TLS; not allowed for
    # peers.
    tls: ""
    # host:port that others use to reach this listener. Empty: addr, or the host of
    # listen.peer.advertise if addr listens on every interface.
    advertise: ""
  # Listener for MCP clients over TCP, one message per line. Disabled unless addr is
  # set.
  tcp:
    # host:port, such as 127.0.0.1:7443. Empty: disabled.
    addr: ""
    # Name of a TLS profile. Empty: plain text, on loopback only. off: plain text on any
    # address, for use behind a proxy or sidecar that terminates TLS.
    tls: ""
  # Listener for the admin API, metrics and health checks.
  admin:
    addr: 127.0.0.1:7441
    tls: ""
    advertise: ""
  # Listener for other nodes, with mutual TLS. A single node on loopback generates its
  # certificate.
  peer:
    addr: 127.0.0.1:7442
    tls: ""
    advertise: ""

# TLS profiles, which listen refers to by name. Files are reloaded when they change.
tls:
  # One entry per profile: cert_file, key_file and, for peers, ca_file.
  profiles: {}
    # peer:
    #   cert_file: /etc/mcpraft/node-1.crt
    #   key_file: /etc/mcpraft/node-1.key
    #   ca_file: /etc/mcpraft/ca.crt

# How this node finds the other nodes. A node bootstraps a cluster only when configured
# or instructed to.
cluster:
  # Name of the cluster: a-z, 0-9 and -, at most 63 characters. Included in every node
  # certificate.
  name: mcpraft
  # Bootstrap a new cluster when this many nodes (1, 3 or 5) have found each other. 0:
  # never; join an existing cluster, or wait for mcpraft cluster add on a member or
  # cluster init on this node.
  bootstrap_expect: 0
  # Peer addresses of the nodes to contact, as host:port. The list can include this
  # node.
  join: []
  # Run as a non-voter, which serves reads and MCP traffic but never votes.
  non_voter: false
  # Raft timing. fast: detect a failed leader after 300 ms. relaxed: after 500 ms, for
  # slow disks or networks.
  profile: fast
  # Keys or sections that are meant to differ between nodes, such as upstreams.commands.
  # mcpraft status and mcpraft config diff ignore them.
  may_differ: []

# Authentication of clients and administrators.
auth:
  # File with the administrator token, at least 32 characters, the same on every node. A
  # single node generates the file if the path is in its data directory. Without it,
  # only existing API tokens can use the admin API.
  bootstrap_token_file: ""
  # Key file of the cluster, the same on every node; create it with mcpraft keys
  # generate FILE. It protects the keys that sign session IDs and seal secrets. Use
  # keys.root instead for multiple keys, hardware tokens or a KMS. Empty: a single node
  # on loopback generates a key file in its data directory.
  key_file: ""
  # URL that clients use to reach the MCP listener, as scheme://host[:port][/prefix].
  # Used in OAuth metadata and token audiences. An ingress can strip the prefix or
  # forward it. Empty: derived from the advertised address of listen.mcp, with https
  # unless the listener is plain text on loopback.
  public_url: ""
  # Identity providers whose JWTs authenticate MCP clients: one entry per issuer, at
  # most 16.
  issuers: {}
    # corp:
    #   issuer: https://idp.example.org/realms/corp
    #   audience: [https://mcp.example.org]
    #   jwks_url: https://idp.example.org/realms/corp/certs
  # Make the gateway an OAuth authorization server, so that MCP clients and mcpraft
  # login can sign in with only its URL.
  sign_in:
    # Names of the issuers at which users sign in. Each needs a login section. Empty:
    # the gateway issues no tokens, and clients get them from the issuers.
    issuers: []
    # Redirect URIs that clients can use, in addition to loopback addresses and the
    # callbacks of claude.ai, ChatGPT, VS Code and Cursor. A final /* matches one path
    # segment.
    redirect_uris: []
    # Scopes that any user can approve for a client, for grants that require a scope.
    # Other scopes are ignored.
    scopes: []
    # Accept client ID metadata documents. Set it to false if the nodes have no internet
    # access; clients then use dynamic registration.
    cimd: true
    # Lifetime of an access token. From 1s to 1h.
    token_lifetime: 1h
    # When a client refreshes its token, ask the issuer about the user if the last check
    # is older than this. From 1s to 15m.
    check_interval: 15m
    # How long a replaced refresh token stays valid. If several processes of a client
    # share a sign-in, set it above the longest time for which a process is idle. A
    # stolen token is detected that much later. 0: two minutes. From 0s to 168h.
    refresh_grace: 0s
    # URLs at which mcpraft login reaches the admin API, such as a load balancer's, in
    # addition to the nodes' admin addresses. The CLI's token goes to no other address.
    admin_urls: []
    # Clients that do not register themselves: one entry per client, at most 256.
    clients: {}

# Access control. Applied only when the cluster is bootstrapped; use mcpraft auth mode
# to change it later.
access:
  # How to handle MCP requests that no role allows. open: do not check roles. observe:
  # allow and record them. enforce: deny them.
  mode: enforce
  # Report to denied callers that they lack permission, and which role would grant it.
  # false: respond as if the item did not exist.
  disclose: false
  # Reject MCP clients after this long without contact with the leader, because their
  # permissions may have changed. At least 2s; 0s selects the default. From 0s to 1d.
  max_staleness: 5m

# Settings of the MCP listener.
mcp:
  # Browser origins that can call the gateway, as scheme://host[:port];
  # https://*.example.org matches all subdomains. Other clients send no origin and are
  # not affected. A loopback listener always allows pages served from this machine.
  allowed_origins: []
  # Proxies in front of this listener and listen.admin, as addresses or ranges such as
  # 10.1.0.0/16. The client address is the last address in X-Forwarded-For that is not a
  # trusted proxy. The console also uses X-Forwarded-Host.
  trusted_proxies: []
  # Serve legacy clients over HTTP+SSE (protocol version 2024-11-05) at /sse and
  # /servers/NAME/sse. Set it on every node, because their messages can arrive at any
  # node.
  sse: false
  # Default time to wait for an upstream's response, unless the upstream sets a timeout.
  # Progress notifications extend it. From 100ms to 1h.
  request_timeout: 10m
  # How long a request may run before its response becomes an event stream, if the
  # client accepts one. Python clients survive a node failure only after the stream has
  # begun. At least 50ms. 0s: 2s for Node.js clients, up to 15s for the Python SDK 2,
  # and 50ms for all others. From 0s to 5s.
  stream_after: 0s
  # How long a call waits for its approval before the client is asked to call again.
  # Keep it below the request timeout of your clients, which is 60s in the TypeScript
  # SDK. From 100ms to 10m.
  approval_hold: 4s
  # URL of the console in links to approvals, such as
  # https://mcpraft.example.org/console/. If empty, links lead to the portal at
  # auth.public_url.
  approval_console: ""
  # Namespace of listings in the Registry API, such as org.example. If empty, it is the
  # reversed host name of auth.public_url, or local.mcpraft for an IP address.
  registry_namespace: ""
  # How long a call waits for the user's input before it is canceled, if the call is a
  # task or its client and server are of different protocol eras. From 100ms to 1h.
  input_timeout: 15m
  # How long an HTTP connection to this listener or listen.admin stays open between
  # requests. Keep it above the time for which your load balancer reuses idle
  # connections, or some requests fail with status 502. From 1s to 24h.
  idle_timeout: 10m20s
  # Maximum size of a client's message, on every transport. Set the same value on every
  # node. From 64KiB to 64MiB.
  max_request_size: 4MiB
  # Maximum number of concurrent requests on this node; one caller can use half of them.
  # Further requests are rejected. From 1 to 1000000.
  max_requests: 8192
  # Maximum number of open streams, subscriptions, and TCP or WebSocket connections per
  # caller on this node. From 1 to 1000000.
  streams_per_principal: 1024
  # Tool calls that continue after their request, so that clients can poll for the
  # result at any node.
  tasks:
    # How long a server can be silent before its call becomes a task, for clients that
    # declare the tasks extension. 0s: only servers and approvals create tasks. From 0s
    # to 1h.
    promote_after: 10s
    # How long a task and its result are stored after the task has ended, unless the
    # client requests another period. From 1s to 24h.
    ttl: 1h
    # Maximum size of a task's result. A task with a larger result fails. From 1KiB to
    # 16MiB.
    max_result: 16MiB
  # MCP Apps at /mcp and at virtual servers.
  apps:
    # List and accept the unprefixed tool names that the views of MCP Apps call, for
    # clients that support apps. Disable it if a host shows app-only tools to the model.
    # Set the same value on every node.
    names: true

# Addresses that clients can connect from. default and rules are applied only when the
# cluster is bootstrapped; use mcpraft firewall put to change them later.
firewall:
  # Action for connections to listen.mcp, listen.tcp and listen.admin that match no
  # rule. One of allow, deny.
  default: allow
  # Rules, evaluated in order; the first match applies. Example: allow tcp from
  # 10.1.0.0/16 port mcp. from, to and port are optional.
  rules: []
  # File to which this node writes all rules in nftables format, for the operating
  # system to load. Required on every node for udp and icmp rules.
  nft_file: ""

# How this node connects to upstream MCP servers.
upstreams:
  # Allow upstreams at loopback and private addresses, and at the fake IP addresses of
  # Clash, mihomo and sing-box. Link-local addresses, where cloud metadata services
  # expose credentials, are always blocked.
  allow_private: false
  # DNS server that resolves the replicas of upstreams with --balance dns, as IP:PORT.
  # Empty: the servers of the operating system.
  dns_server: ""
  # Upstream credentials, which mcpraft upstreams add --secret refers to by name. Must
  # be the same on every node. Files are reloaded when they change.
  secrets: {}
    # search:
    #   file: /etc/mcpraft/search.token
  # Commands that this node can run as stdio servers, which mcpraft upstreams add
  # --command refers to by name. The API cannot make the node run any other program.
  commands: {}
    # files:
    #   command: /usr/local/bin/mcp-server-filesystem
    #   args: [/srv/files]
    #   memory_limit: 512MiB
    #   sandbox: {level: strict, write: [/srv/files]}
  # File with additional commands, in the same format as commands. It is reloaded when
  # it changes and does not have to exist. Must not be writable by other users.
  command_file: ""
  # Sandbox settings for all commands. The sandbox requires Linux 5.19 or later.
  sandbox:
    # Level for commands that set none. auto: shield; a node that has no sandbox runs
    # such a command only on a laptop, under mcpraft dev, or for an upstream that an
    # earlier release stored. Other values, including off, apply as if each command had
    # set them.
    default: auto
    # Additional files and directories that no sandboxed program can read or write, as
    # absolute paths. The data directory, the configuration, and the secrets that it
    # names are always protected.
    protect: []
    # Absolute path of the directory that holds the homes, caches and temporary
    # directories of stdio servers. The homes have user data, which only the backups of
    # the cluster copy. Empty: sandbox, in the data directory.
    dir: ""
  # Memory for all stdio servers on this node. At this limit, idle processes stop, and
  # new processes start on other nodes. 0B: half of the machine or container. From 0B to
  # 16TiB.
  process_memory: 0B
  # Token files of the platform, which mcpraft credentials add --client-assertion refers
  # to by name. Must be the same on every node.
  client_assertions: {}
    # workload:
    #   file: /var/run/secrets/tokens/mcpraft
    #   token_urls: [https://id.example.org/token]

# Response cache of this node. Upstreams declare which results are cacheable; use
# mcpraft upstreams cache to add rules.
cache:
  # Size of the memory cache. 0B: disabled. From 0B to 1TiB.
  memory: 64MiB
  # Maximum number of results in memory. From 1 to 100000000.
  max_size: 100000
  # Size of the disk cache, for results that do not fit in memory. Stored under cache in
  # the data directory and emptied at each start. 0B: disabled. From 0B to 1TiB.
  disk: 0B
  # Redis server that nodes use to share results. Results are encrypted. If Redis fails,
  # calls continue without it.
  redis:
    # host:port. Empty: disabled.
    addr: ""
    # Connect over TLS.
    tls: false
    # PEM file with CA certificates to trust instead of the system CAs.
    ca_file: ""
    # PEM file with the client certificate of this node. Reloaded for each connection.
    # Empty: none.
    cert_file: ""
    # PEM file with the private key of the client certificate. Must not be readable by
    # other users.
    key_file: ""
    # Redis user. Empty: the default user.
    user: ""
    # File with the password. Reloaded for each connection. Must not be readable by
    # other users.
    password_file: ""
    # Prefix of all Redis keys, followed by a colon. Must be the same on all nodes.
    prefix: mcpraft
    # How long a call waits for Redis before it continues without it. From 1ms to 10s.
    timeout: 20ms

# MCP session settings. Applied only when the cluster is bootstrapped; use mcpraft
# sessions settings set to change them later.
sessions:
  # A session without activity for this long expires. From 1s to 30d.
  ttl: 30m
  # Maximum number of live sessions in the cluster. From 1 to 100000000.
  max_total: 1000000
  # Maximum number of live sessions per caller. At the limit, the session that was idle
  # longest is ended. The default is lowered to max_total if necessary. From 1 to
  # 100000000.
  max_per_principal: 1024
  # Interval between checks for expired sessions. From 100ms to 1h.
  cleanup_interval: 15s

# Memory and disk usage of the state machine and the Raft log.
storage:
  # Size of the block cache. The default is lowered to a sixth of the memory limit. From
  # 1MiB to 1TiB.
  cache: 256MiB
  # Size of one memtable, which buffers recent writes. Up to four are held in memory.
  # The default is lowered to 1/96 of the memory limit. From 1MiB to 1GiB.
  memtable: 64MiB
  # Size of a reserve file that is deleted when the disk is full, to free space for
  # repairs. 0B: none. From 0B to 1TiB.
  ballast: 64MiB
  # Read rate of the daily integrity check of all data, in bytes per second. From 1MiB
  # to 4GiB.
  scrub_rate: 16MiB
  # Number of Raft log entries after which the state is persisted and the log is
  # truncated. From 64 to 10000000.
  snapshot_entries: 16384
  # Number of Raft log entries to keep after truncation, so that lagging nodes can catch
  # up. A node that is further behind receives a full snapshot. From 64 to 10000000.
  trailing_logs: 20480

# Encryption of the data directory. Run mcpraft status to see the progress of each node.
encryption:
  # encrypt: encrypt all data on this node; existing data is encrypted in the
  # background. decrypt: convert the data back to plain text. Empty: no encryption; the
  # node does not start with an encrypted data directory.
  mode: ""
  # Cipher. Use chacha20_poly1305 on processors without AES instructions. One of
  # aes_gcm, chacha20_poly1305.
  algorithm: aes_gcm
  # Key length in bits.
  key_length: 256
  # Initialization vector length in bits.
  iv_length: 96

# Root keys, which seal all other keys, and key rotation.
keys:
  # Root keys, which seal the node's data keys and the cluster's key ring: one entry per
  # key, at most 8, each with one of file, pkcs11, vault and program. Any one root key
  # can unseal everything. Empty: auth.key_file is the only root key.
  root: {}
    # token:
    #   pkcs11: {module: /usr/lib/softhsm/libsofthsm2.so, token: mcpraft, key: root, pin_file: /etc/mcpraft/pin}
    # kms:
    #   vault: {address: "https://vault.example.org:8200", key: mcpraft, token_file: /etc/mcpraft/vault.token}
    # cloud:
    #   program: {command: [/usr/local/bin/wrap-key], key: alias/mcpraft}
    # spare:
    #   file: /etc/mcpraft/keys
  # Number of days after which the key ring and the data keys are rotated. From 1 to
  # 3650.
  rotation: 90
  # Require a recovery kit, and raise an alarm when it has not been verified for a year.
  backup: false
  # Public half of a recovery kit (mcpraft keys kit create FILE). All keys and encrypted
  # backups are also sealed for this kit.
  recovery_file: ""
  # Reject root keys that can be copied: key files and extractable PKCS#11 keys.
  hsm: false

# Do not start outside FIPS 140 mode or with settings that are not FIPS-approved.
fips: false

# Backup schedule, destination and retention.
backup:
  # Where to store backups and the log archive; must be the same on every node. Setting
  # a destination enables the settings below. Run mcpraft backup test-destination to
  # test it.
  destination:
    # none: no backups.
    type: none
    # local: absolute path of a directory, usually on a mounted file server.
    path: ""
    # s3: bucket settings.
    s3:
      # URL without a path, such as https://s3.eu-central-1.amazonaws.com.
      endpoint: ""
      # Region. Empty: the bucket's region on Amazon S3; otherwise us-east-1, which most
      # servers accept.
      region: ""
      # Name of an existing bucket.
      bucket: ""
      # Prefix of all object names, without a trailing /.
      prefix: ""
      # on: put the bucket name in the URL path. off: put it in the host name. auto: off
      # for Amazon S3, otherwise on.
      path_style: auto
      # PEM file with CA certificates to trust instead of the system CAs.
      ca_file: ""
      # File with the access key. Reloaded when it changes. Empty: use credentials from
      # the environment, as the AWS tools do (AWS_ACCESS_KEY_ID, a pod or task role,
      # ~/.aws).
      access_key_file: ""
      # File with the secret key. Reloaded when it changes. Must not be readable by
      # other users.
      secret_key_file: ""
      # File with the session token for temporary keys (ASIA…). Reloaded when it
      # changes. Must not be readable by other users.
      session_token_file: ""
      # Get credentials for the instance role from the EC2 metadata service if neither
      # files nor the environment provide any.
      instance_role: false
  # Compression of backups and the log archive. One of zstd, none.
  compression: zstd
  # Encryption of backups and the log archive.
  encryption:
    # Cipher, which requires a key. auto: encryption.algorithm if encryption.mode is
    # encrypt, otherwise none.
    cipher: auto
    # Key files (mcpraft keys generate FILE), read at startup. New backups are encrypted
    # for the latest key in each file, and any one file can decrypt them, so store one
    # in a separate location. Empty: use the node's root keys.
    key_files: []
    # Raise an alarm when a key has been in use for this many days. The alarm explains
    # how to create the next key. 0: never. From 0 to 36500.
    rotate_days: 365
  # Which backups to keep. A backup is kept if any rule matches it. If all rules except
  # min_keep are 0, all backups are kept.
  retention:
    # Keep all backups that are less than this many days old. From 0 to 36500.
    days: 30
    # Keep this many of the latest backups. From 0 to 100000.
    keep_last: 0
    # Keep the latest backup of each hour (UTC) for this many hours. From 0 to 100000.
    hourly: 24
    # Keep the latest backup of each day for this many days. From 0 to 100000.
    daily: 7
    # Keep the latest backup of each week for this many weeks. Weeks start on Monday.
    # From 0 to 100000.
    weekly: 4
    # Keep the latest backup of each month for this many months. From 0 to 100000.
    monthly: 6
    # Always keep this many of the latest backups, regardless of their age. From 1 to
    # 100000.
    min_keep: 3
  # After each backup that passes verify.after_backup, the leader deletes expired
  # backups and the parts of the log archive that pitr.retention no longer needs. false:
  # only mcpraft backup prune deletes them.
  prune: true
  # When the leader takes a backup, as a cron schedule: minute, hour, day of month,
  # month and day of week, such as 0 */6 * * *, or @daily, or @every 6h. If both day
  # fields are set, either can match. After missed runs, one backup is taken to catch
  # up. Empty: on request, and once a day for pitr.
  schedule: 0 */6 * * *
  # Raise an alarm if the latest backup is older than this, regardless of the schedule.
  # 0s: never. From 0s to 3650d.
  alert_if_older: 1d12h
  # Time zone of the schedules, such as Europe/Berlin.
  timezone: UTC
  # When the leader verifies the latest backup. A failed verification raises an alarm.
  verify:
    # How to verify each backup after it is stored. files: check that every object
    # exists; decode: read every byte; drill: also restore it on the leader's disk and
    # check the digest. One of none, files, decode, drill.
    after_backup: files
    # Schedule for additional verification of the latest backup, such as 0 4 * * 0, in
    # the format of backup.schedule. Each run also reads the log archive to its end.
    # Empty: never.
    schedule: 0 4 * * 0
    # Level of scheduled verifications. One of files, decode, drill.
    level: drill

# Point-in-time recovery. The log archive is stored with the backups.
pitr:
  # Archive every change to the backup destination, if a destination is set. Must be the
  # same on every node.
  enabled: true
  # Log archive settings. Compression and encryption follow the backup settings.
  wal_archive:
    # Archive a segment when its entries reach this size. From 64KiB to 64MiB.
    segment: 4MiB
    # Archive a segment when its oldest change reaches this age. This is roughly the
    # maximum data loss if all nodes are lost. From 1s to 1h.
    flush: 10s
    # Maximum size of this node's Raft log while the destination is unavailable. Keep
    # this much disk space free. From 64MiB to 1TiB.
    spool_max: 2GiB
    # Action when the log reaches spool_max. drop_and_rebase: truncate the log, leaving
    # a gap in the archive, and take a backup as soon as the destination is available.
    # alarm: let the log grow until the disk is full.
    on_spool_full: drop_and_rebase
  # How far back the cluster can be restored. mcpraft backup prune keeps the backups and
  # log segments that this requires. From 1h to 3650d.
  retention: 7d
  # Interval between the points that mcpraft pitr timeline shows. Any point in between
  # can also be restored. From 1m to 1d.
  point_interval: 5m

# Audit log settings.
audit:
  # Record requests: calls, sessions, administration, and all rejected or denied
  # requests. false: record only configuration changes.
  calls: true
  # How call arguments are recorded. hashed: use mcpraft audit hash to search for a
  # known value. plain: record everything except values that look like secrets. One of
  # names, none, hashed, plain.
  arguments: names
  # How long to retain request events, as long as they fit in keep_bytes. From 1h to
  # 3650d.
  keep_for: 90d
  # Disk space for the audit events of each node. Another node stores a copy, which uses
  # the same amount of space there. From 64MiB to 1000TiB.
  keep_bytes: 10GiB
  # Behavior of a node that cannot write audit events. refuse: reject requests; other
  # nodes keep serving. drop: keep serving and count the dropped events. auto: refuse if
  # access.mode is enforce, otherwise drop.
  when_full: auto
  # Additional destinations for audit events: one entry per sink, at most 16, with the
  # same names on every node. Run mcpraft audit sinks to see their progress.
  sinks: {}
    # siem:
    #   type: syslog
    #   url: tls://siem.example.org:6514
    # archive:
    #   type: s3
    #   required: true
    #   s3:
    #     endpoint: https://s3.eu-central-1.amazonaws.com
    #     bucket: audit

# Rate limits: one entry per limit, at most 16; the entry crm_user creates the limit
# crm-user. Applied only when the cluster is bootstrapped; use mcpraft limits put to
# change them later.
limits: {}

# Declarative configuration. The cluster applies upstreams, roles and other objects from
# a directory, and removes the objects that are deleted from it. Use the same settings
# on every node.
state:
  # Absolute path of a directory of configuration documents, or of a single file. The
  # cluster applies the documents when a majority of voters read the same content. The
  # path does not need to exist at startup. Empty: disabled.
  dir: ""
  # Role with which the documents are applied.
  role: admin
  # Let the documents take over objects that have no owner or another owner.
  adopt: false
  # Absolute path of a directory of secrets. A document's value_file must be inside this
  # directory or state.dir, so that the authors of the documents cannot read the node's
  # keys.
  secrets_dir: ""
  # Allow any value_file, and allow value_env. Anyone who can edit the documents can
  # then read the node's files and environment.
  allow_any_secret: false

# Export of request traces to a collector. Metrics are always served at /metrics on
# listen.admin.
telemetry:
  # OpenTelemetry collector that receives the traces.
  otlp:
    # URL of an OTLP/HTTP collector, such as http://127.0.0.1:4318; traces are sent to
    # /v1/traces under it. Empty: use OTEL_EXPORTER_OTLP_ENDPOINT; if that is not set,
    # tracing is disabled. off: disable tracing regardless of the environment.
    endpoint: ""
    # File with request headers, one per line, such as Authorization: Bearer TOKEN.
    # Reloaded for each request. Must not be readable by other users. Empty: use
    # OTEL_EXPORTER_OTLP_HEADERS.
    headers_file: ""
    # PEM file with CA certificates to trust instead of the system CAs.
    ca_file: ""
  # Which requests to trace across nodes and into upstreams.
  traces:
    # Fraction of requests to trace, such as 1%. A request that carries a client's trace
    # context follows the client's sampling decision. OTEL_TRACES_SAMPLER_ARG applies if
    # the rate is not set elsewhere. From 0% to 100%.
    sample: 1%
    # Maximum number of traces that this node records per second, including traces that
    # clients request. From 1 to 100000.
    per_second: 100

# Process log, written to standard error.
log:
  # Minimum severity to log. One of debug, info, warn, error.
  level: info
  # auto: text on a terminal, otherwise JSON.
  format: auto

# Graceful shutdown on SIGTERM or Ctrl-C. A second signal stops the process immediately.
shutdown:
  # Time allowed for in-flight calls to finish. Remaining calls are then canceled and
  # their callers are notified. Cancellation and handover to other nodes can take up to
  # 4 s more. From 100ms to 10m.
  drain: 20s
