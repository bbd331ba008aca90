version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /test/bench, /test/chart, /test/frameworks/mcpgo, /test/observe/schema]
    schedule: {interval: weekly}
    groups:
      go:
        update-types: [minor, patch]
        # These modules define stored data, so review them separately (docs/adr/0007-library-versions.md).
        exclude-patterns: ["*/raft*", "*/pebble*", "*/bbolt", "*/cbor*"]
  - package-ecosystem: npm
    directories: [/test/e2e/browser/scripts, /test/frameworks, /test/e2e/peers/programs, /test/proof/setup, /test/proof/setup/agents, /test/proof/signin/programs]
    schedule: {interval: monthly}
    groups:
      npm: {update-types: [minor, patch]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
  - package-ecosystem: docker
    directory: /
    schedule: {interval: monthly}
