name: Feature request
description: Describe a task that mcpraft makes difficult or impossible.
labels: [enhancement]
body:
  - type: textarea
    attributes:
      label: Task
      description: Describe your goal, and how you reach it today.
    validations: {required: true}
  - type: textarea
    attributes:
      label: Proposal
      description: Show the command or configuration that you would like to use.
