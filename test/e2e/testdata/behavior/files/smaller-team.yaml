kind: limit
name: team
spec: {limit: 500, window: 1h}
