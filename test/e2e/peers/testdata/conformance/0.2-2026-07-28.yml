# The everything-server lacks the tools of these scenarios, so they also fail without the gateway.
# TestConformanceAcrossEras runs them against servers that have the tools.
server:
  - tasks-lifecycle
  - tasks-capability-negotiation
  - tasks-wire-fields
  - tasks-request-state-removal
  - tasks-mrtr-input
  - tasks-request-headers
  - tasks-dispatch-and-envelope
  - tasks-required-task-error
  - tasks-mrtr-composition
