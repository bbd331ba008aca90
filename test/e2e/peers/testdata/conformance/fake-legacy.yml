server:
  # The scenario requires the key user_name. Legacy requests have no keys, so the gateway generates
  # them.
  - input-required-result-basic-elicitation:sep-2322-elicitation-incomplete
  # The scenario sends a response for user_name without a request state. That starts a new call, and
  # the gateway cannot know which future request of the server the response is for.
  - input-required-result-ignore-extra-params:sep-2322-ignore-unexpected-params
  # The scenario wants -32021 for a client without tasks. The gateway runs the server's task for that
  # client and returns its result.
  - tasks-required-task-error:sep-2663-server-returns-missing-capability-when-required
