server:
  # The scenario wants -32021 for a client without tasks. This server has no tasks, so no tool
  # requires one.
  - tasks-required-task-error:sep-2663-server-returns-missing-capability-when-required
