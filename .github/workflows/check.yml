# Runs the stages of `make check` or `make check-all` as parallel jobs, and a smoke test on macOS.
name: check
on:
  push: {branches: [main]}
  pull_request:
  workflow_call:
    inputs:
      level: {description: check or check-all, type: string, default: check}
permissions: {contents: read}
concurrency:
  group: check-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  stages:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      list: ${{ steps.list.outputs.list }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: echo "list=$(make -s "$LEVEL-stages" | jq -Rc 'split(" ")')" >> "$GITHUB_OUTPUT"
        env:
          LEVEL: ${{ inputs.level || 'check' }}

  stage:
    name: ${{ matrix.stage }}
    needs: stages
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The stages install Debian packages. Fault injection needs network namespaces and FUSE, and
    # the tests of stdio servers need an init process that reaps orphans.
    container: {image: "golang:1.27-bookworm", options: --privileged --init}
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.list) }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false} # the upgrade tests build the previous release
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - if: matrix.stage == 'sdks'
        uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: 25}
      - uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
          key: go-${{ matrix.stage }}-${{ hashFiles('go.sum', 'test/tools/*.sum') }}
      - run: git config --system --add safe.directory "$PWD"
      - run: |
          make "$STAGE" 2>&1 | tee "$RUNNER_TEMP/stage.log"
          sed -nE 's/^(FLAKY|WARNING): /::warning title=\1::/p' "$RUNNER_TEMP/stage.log"
        shell: bash # sets pipefail
        env:
          STAGE: ${{ matrix.stage }}

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", check-latest: true}
      - run: CGO_ENABLED=0 go build -trimpath -o bin/mcpraft ./cmd/mcpraft
      - run: CGO_ENABLED=0 go test -trimpath -count=1 -v -run HasRead ./server/upstreams/process
      - run: test/macos/setup.sh bin/mcpraft
