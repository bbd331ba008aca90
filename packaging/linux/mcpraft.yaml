# A single node for clients on this machine. Run `mcpraft config example` to list every key, and
# `mcpraft config validate /etc/mcpraft/mcpraft.yaml` to check this file. Upgrades do not change it.
#
# For a three-node cluster, replace this file before the first start with
# /usr/share/mcpraft/samples/mcpraft.minimal.yaml. See docs/operations/cluster.md.
cluster: {bootstrap_expect: 1}
auth: {bootstrap_token_file: /etc/mcpraft/token}

# Upstreams on private networks and stdio servers must be allowed here.
#upstreams:
#  allow_private: true
#  commands:
#    memory: {command: npx, args: [-y, "@modelcontextprotocol/server-memory"]}
