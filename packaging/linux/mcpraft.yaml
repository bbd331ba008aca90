# One node alone, for clients on this machine. `mcpraft config example` has every key, and
# `mcpraft config validate /etc/mcpraft/mcpraft.yaml` checks this file. Upgrades leave it as it is.
#
# For one of three nodes, replace it before the first start with
# /usr/share/mcpraft/samples/mcpraft.minimal.yaml, as "Form a cluster" in docs/cluster.md tells.
cluster: {bootstrap_expect: 1}
auth: {bootstrap_token_file: /etc/mcpraft/token}
access: {mode: enforce} # nobody may use anything without a role

# MCP servers in private networks, and those that are programs, must be allowed here.
#upstreams:
#  allow_private: true
#  commands:
#    memory: {command: npx, args: [-y, "@modelcontextprotocol/server-memory"]}
