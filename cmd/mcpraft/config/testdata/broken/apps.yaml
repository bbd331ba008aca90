mcp:
  apps:
    names: prefixed
