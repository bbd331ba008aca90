# Runs the stages of `make check-all` every night.
name: nightly
on:
  schedule: [{cron: "17 3 * * *"}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  check-all:
    uses: ./.github/workflows/check.yml
    with: {level: check-all}
