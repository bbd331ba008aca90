# Roles for the groups of the company's identity provider. Replace the issuer with your own.
kind: access
spec: {mode: enforce}
---
kind: role
name: support
spec:
  description: Look up customers and read the wiki
  permissions: [tools.call, resources.read]
  resources: [server/helpdesk]
---
kind: grant
spec: {role: support, subject: "group:https://login.example#support"}
---
kind: grant
spec: {role: user, subject: "group:https://login.example#sales", on: [server/crm]}
---
kind: grant
spec: {role: user, subject: "issuer:https://login.example", on: [server/wiki]}
---
kind: grant
spec: {role: admin, subject: "group:https://login.example#platform"}
