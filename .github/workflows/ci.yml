name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          # Earlier releases are built from the history, to be upgraded from.
          fetch-depth: 0
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 20
      # Firefox is there already; without these WebKit and the alert rules are skipped.
      - run: sudo apt-get update && sudo apt-get install --yes webkit2gtk-driver xvfb prometheus
      - run: .ci/run
        env:
          # Seconds of calls that a judge in Go, which is there already, looks at.
          PORCUPINE: 30
          # Where tests in a browser keep pictures of what they saw.
          SHOTS: ${{ runner.temp }}/shots
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: ${{ !cancelled() }}
        with:
          name: shots
          path: ${{ runner.temp }}/shots
          retention-days: 14
