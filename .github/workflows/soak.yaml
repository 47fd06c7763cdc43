# Runs the soak tests every night. Together, the jobs are equivalent to `make test-soak`.
name: soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions: {}

jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        command:
          - make test-soak VERSIONS=
          - make test-kubernetes VERSION=1.32
          - make test-kubernetes VERSION=1.37
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the upgrade tests run earlier commits
          persist-credentials: false
      - uses: ./.github/actions/run-tests
        with:
          command: ${{ matrix.command }}
