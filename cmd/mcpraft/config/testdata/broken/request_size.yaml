mcp:
  max_request_size: 1GiB
  idle_timeout: 0s
