# Every campaign of `npm run campaigns`. The release and the nightly run of CI call this workflow.
name: Campaigns
on:
  workflow_call:
    inputs:
      minutes:
        description: The length of each timed campaign
        type: number
        default: 15
permissions:
  contents: read
jobs:
  campaigns:
    strategy:
      fail-fast: false
      matrix:
        names:
          - endurance
          - traffic simulator fuzzing
          - soak porcupine
          - platforms
          - release frameworks tools vector-stores site
          - workers-frameworks
          - applications
          - mutants
          - workers-tests
          - long
          - more-seeds
          - newest-packages
    name: ${{ matrix.names }}
    runs-on: ubuntu-24.04
    # A skipped test fails its campaign. Some tests need Go, Debian's packages, root or namespaces.
    container:
      # Node.js does not start under the Wine of Debian 12.
      image: golang:1-${{ matrix.names == 'platforms' && 'trixie' || 'bookworm' }}
      options: --privileged --init --shm-size 2g
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      # Git and Firefox refuse another user's directories.
      - run: chown -R root "$GITHUB_WORKSPACE" "$HOME"
      - name: Install the optional tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends sqlite3 python3-pip python3-venv iproute2 jq \
            prometheus libnss3 firefox-esr webkit2gtk-driver xvfb xauth
      - name: Install the emulators
        if: ${{ matrix.names == 'platforms' }}
        run: |
          apt-get install --yes --no-install-recommends wine wine64 qemu-user libstdc++6-arm64-cross
          curl --fail --location --output /opt/node.exe https://nodejs.org/dist/v26.15.1/win-x64/node.exe
          echo WINDOWS_NODE=/opt/node.exe >>"$GITHUB_ENV"
      - run: npm ci
      - run: npm run campaigns -- ${{ matrix.names }} --minutes ${{ inputs.minutes }}
        # This leaves time to upload the logs.
        timeout-minutes: 330
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: ${{ !cancelled() }}
        with:
          name: campaigns-${{ strategy.job-index }}-attempt-${{ github.run_attempt }}
          path: .campaigns
          include-hidden-files: true
