# Builds a tag, pushes the images that the chart names, and attaches the files to a draft release,
# which a maintainer publishes.
name: release
on:
  push: {tags: ["v*"]}
permissions: {contents: read}

jobs:
  check:
    uses: ./.github/workflows/check.yml
    with: {level: check-all}

  build: # runs third-party code, so its token is read-only
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", check-latest: true, cache: false}
      - uses: mamba-org/setup-micromamba@v2
      - run: sudo apt-get update && sudo apt-get install -y arch-test debian-archive-keyring mmdebstrap qemu-user-static
      - run: sudo git config --system --add safe.directory "$PWD"
      - run: sudo env PATH="$PATH" make dist TAG="$GITHUB_REF_NAME" RUNTIMES='amd64 arm64'
      - uses: actions/upload-artifact@v6
        with: {name: dist, path: dist, compression-level: 0, retention-days: 7, if-no-files-found: error}

  release:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: {contents: write, packages: write}
    steps:
      - uses: actions/download-artifact@v7
        with: {name: dist, path: dist}
      - run: sudo apt-get update && sudo apt-get install -y skopeo
      - name: Push the images
        run: |
          printf %s "$TOKEN" | skopeo login --username "$GITHUB_ACTOR" --password-stdin "${IMAGE%%/*}"
          files="oci-archive:dist/mcpraft_${GITHUB_REF_NAME#v}"
          skopeo copy --all --preserve-digests --retry-times 3 "${files}_image.tar" "docker://$IMAGE:$GITHUB_REF_NAME"
          skopeo copy --all --preserve-digests --retry-times 3 "${files}_runtimes.tar" "docker://$IMAGE:$GITHUB_REF_NAME-runtimes"
        shell: bash # sets pipefail
        env:
          IMAGE: ghcr.io/mcpraft/mcpraft
          TOKEN: ${{ github.token }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
