name: Bug report
description: Report behavior that differs from the documentation.
labels: [bug]
body:
  - type: textarea
    attributes:
      label: Problem
      description: Give the steps, the result, and the result that you expected.
    validations: {required: true}
  - type: textarea
    attributes:
      label: Versions
      description: Paste the output of `mcpraft version`. Name the MCP client, the server and their versions.
    validations: {required: true}
  - type: textarea
    attributes:
      label: Diagnostics
      description: Paste the output of `mcpraft doctor`, and any log lines. Remove secrets and private names.
      render: text
