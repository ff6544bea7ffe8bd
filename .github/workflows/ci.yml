name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  FAIL_ON_SKIP: 1

# The commands of .ci/run, in parallel.
jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        command:
          - npm test
          - npm run check
          - npm run docs:build
    steps:
      - uses: actions/checkout@v5
        with:
          # The simulator also runs released versions, which it takes from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: npm ci
      - run: ${{ matrix.command }}
      - name: Check that no file changed
        run: git add --intent-to-add . && git diff --exit-code HEAD

  long:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3]
    steps:
      - uses: actions/checkout@v5
        with:
          # The simulator also runs released versions, which it takes from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          # The modules are then checked with Google's Terraform provider.
          tier: release
      - run: npm ci
      - run: npm run test:long -- --shard=${{ matrix.shard }}/${{ strategy.job-total }}
      - name: Check that no file changed
        run: git add --intent-to-add . && git diff --exit-code HEAD
