kind: upstream
name: pooled
spec: {transport: stdio, command: local, pool: {size: 2}}
