kind: limit
name: typo
spec: {limt: 500, window: 1h}
