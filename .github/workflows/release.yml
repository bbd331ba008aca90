# Builds a tag and attaches the files to a draft release, which a maintainer publishes.
name: release
on:
  push: {tags: ["v*"]}
permissions: {contents: read}

jobs:
  check:
    uses: ./.github/workflows/check.yml
    with: {level: check-all}

  release:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", check-latest: true, cache: false}
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install -y arch-test debian-archive-keyring mmdebstrap qemu-user-static
      - run: sudo git config --system --add safe.directory "$PWD"
      - run: sudo env PATH="$PATH" make dist TAG="$GITHUB_REF_NAME" RUNTIMES='amd64 arm64'
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
