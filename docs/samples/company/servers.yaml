# The MCP servers of a small company. See docs/guides/apply.md.
kind: credential
name: crm
spec: {kind: header, header: X-Api-Key, value_env: CRM_API_KEY}
---
kind: upstream
name: crm
spec:
  url: https://crm.example/mcp
  credential: crm
  pin: changes # hold changed tool definitions until an administrator approves them
---
kind: upstream
name: wiki
spec:
  url: https://wiki.example/mcp
  request_timeout: 20s
  cache:
    - {what: lists, ttl: 5m}
---
# A short list of tools for the support team, at /servers/helpdesk/mcp.
kind: virtual
name: helpdesk
spec:
  title: Help desk
  items:
    - of: crm__search_*
    - of: wiki__*
