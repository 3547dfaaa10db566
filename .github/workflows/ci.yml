name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: true
jobs:
  # The macOS and Windows jobs have not run yet (docs/testing.md, "Not tested").
  core:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 20
      - run: npm ci
      - run: npm test
      # The other tiers run only on Linux, so this is the test of real processes on macOS and Windows.
      - run: npx vitest run test/integration/faults/kill.test.ts
      - run: npm run check
        if: ${{ !cancelled() && runner.os == 'Linux' }}

  tier:
    strategy:
      fail-fast: false
      matrix:
        include:
          - tier: integration
            tools: sqlite3 prometheus
          - tier: runtimes
            tools: sqlite3
          - tier: platforms
            tools: webkit2gtk-driver xvfb qemu-user libstdc++6-arm64-cross
          - tier: compat
            tools: sqlite3
    name: ${{ matrix.tier }}
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 20
      - run: sudo apt-get update && sudo apt-get install --yes ${{ matrix.tools }}
      - run: npm ci
      - run: npm run test:${{ matrix.tier }}
        env:
          # Browser tests save their screenshots here.
          SHOTS: ${{ runner.temp }}/shots
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: ${{ !cancelled() && matrix.tier == 'runtimes' }}
        with:
          name: shots
          path: ${{ runner.temp }}/shots
          retention-days: 14

  campaigns:
    if: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with:
          node-version: 20
      - run: sudo apt-get update && sudo apt-get install --yes sqlite3 prometheus
      - run: npm ci
      - run: npm run test:campaigns
        env:
          CAMPAIGN_MINUTES: 60
          # Seconds of client history for Porcupine to check. It needs Go, which the runner has.
          PORCUPINE: 30
