# Runs `.ci/run` for pull requests and for main. CONTRIBUTING.md describes the tiers of tests.
name: test
on:
  pull_request:
  push:
    branches: [main]
permissions: {}
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0 # the upgrade tests run earlier commits
          persist-credentials: false
      - uses: ./.github/actions/run-tests
        with:
          command: .ci/run
