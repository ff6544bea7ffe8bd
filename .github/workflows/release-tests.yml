name: Release tests

on:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

# A run is never cancelled. Of the pushes during a run, only the latest is tested next.
concurrency:
  group: release-tests-${{ github.ref }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      FAIL_ON_SKIP: 1
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests of upgrades take released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tier: release
      - run: npm ci
      - run: npm run test:release

  # The oldest supported version and the newest. All other jobs use the runner's version.
  postgres:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        version: [13, 18]
    env:
      FAIL_ON_SKIP: 1
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests of upgrades take released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tier: release
          postgres: ${{ matrix.version }}
      - run: npm ci
      - run: node tools/scripts/check-postgres-version.ts ${{ matrix.version }}
      - run: npm test
      - run: npm run test:long
      - run: npm run test:release -- test/backends/postgres
        env:
          # One test is skipped on Postgres 13, which does not notice that a client has gone.
          FAIL_ON_SKIP: ${{ matrix.version != 13 && '1' || '' }}
