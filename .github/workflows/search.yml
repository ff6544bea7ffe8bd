name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: How long to search, up to 300 minutes.
        default: "120"

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v5
        with:
          # The simulator also runs released versions, which it takes from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          tier: release
      # Google's emulators are the reference for the embedded emulator.
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 21
      - uses: google-github-actions/setup-gcloud@v3
        with:
          install_components: beta,pubsub-emulator,cloud-firestore-emulator
      - run: npm ci
      - run: npm run test:search -- --minutes "$MINUTES"
        env:
          MINUTES: ${{ inputs.minutes || 120 }}
