# Rules that apply to every caller.
kind: limit
name: crm-user
spec: {limit: 100, window: 1m, per: [user], resources: [server/crm]}
---
kind: hidden-tools
spec:
  rules:
    - of: crm__delete_*
---
kind: audit
spec:
  calls: true
  keep_for: 365d
  rules:
    - {on: [server/crm], arguments: hashed}
---
kind: sessions
spec: {ttl: 1h}
