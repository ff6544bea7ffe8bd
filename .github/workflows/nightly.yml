name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
  workflow_dispatch:
    inputs:
      seed:
        description: The TEST_SEED of a run to repeat. Empty for a new seed.
        required: false

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v5
        with:
          # The simulator also runs released versions, which it takes from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tier: nightly
      # Google's emulators are the reference for the embedded emulator.
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 21
      - uses: google-github-actions/setup-gcloud@v3
        with:
          install_components: beta,pubsub-emulator,cloud-firestore-emulator
      - run: npm ci
      - run: npm run test:nightly -- --shard=${{ matrix.shard }}/${{ strategy.job-total }}
        env:
          TEST_SEED: ${{ inputs.seed }}
