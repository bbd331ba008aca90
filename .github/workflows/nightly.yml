# Runs the stages of `make check-all`, the Kubernetes guide and govulncheck every night.
name: nightly
on:
  schedule: [{cron: "17 3 * * *"}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  check-all:
    uses: ./.github/workflows/check.yml
    with: {level: check-all}

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # containerd stores its overlay file systems in /tmp, which must not be an overlay itself.
    container: {image: "golang:1.27-bookworm", options: --privileged --init, volumes: [/tmp]}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false} # the upgrade starts at the previous release
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --system --add safe.directory "$PWD"
      - run: make kubernetes-proof

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", check-latest: true}
      - run: make govulncheck
