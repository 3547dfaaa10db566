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
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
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
    # The limit only ends a hang. It leaves room for a runner with two cores.
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          # The upgrade tests build the newest release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
      - run: sudo apt-get update && sudo apt-get install --yes ${{ matrix.tools }}
      - run: npm ci
      - run: npm run test:${{ matrix.tier }}
        env:
          # Browser tests save their screenshots here.
          SHOTS: ${{ runner.temp }}/shots
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: ${{ !cancelled() && matrix.tier == 'runtimes' }}
        with:
          name: shots
          path: ${{ runner.temp }}/shots
          overwrite: true
          retention-days: 14

  campaigns:
    if: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    uses: ./.github/workflows/campaigns.yml
    with:
      minutes: 60
