kind: limit
name: team
spec: {limit: 500, window: 1h}
---
kind: guardrail
name: staff
spec: {on: [server/demo], detect: [iban], action: redact}
