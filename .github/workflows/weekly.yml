name: Weekly
on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - command: scripts/test --all
            packages: busybox redis-server
          - command: scripts/test-foreign twin
          - command: scripts/test-foreign growing
            packages: busybox containerd containernetworking-plugins
          - command: scripts/long_simulation --hours 2
          - command: scripts/check_dependencies wheels
          - command: scripts/check_dependencies lowest
          - command: scripts/thousand_kills
          - command: scripts/test-vm
            packages: mmdebstrap debian-archive-keyring qemu-system-x86
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The version is the number of commits.
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          packages: ${{ matrix.packages }}
      - run: sudo env "PATH=$PATH" ${{ matrix.command }}
      - name: Keep the schedules of failed simulations
        if: failure()
        uses: actions/upload-artifact@v5
        with:
          name: schedules-${{ strategy.job-index }}
          path: simulation-*.json
          if-no-files-found: ignore
  tables:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - run: source scripts/environment test && .venv/bin/python scripts/kubernetes_api.py table --check
  foreign:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        suite: [helm, operator, kubectl, critest, prometheus, gateway, csi, cyclonus, failover, porcupine, schemathesis, clients, patroni, pipelines]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The version is the number of commits.
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          packages: busybox prometheus
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false # Root builds the programs, in a cache of its own.
      - if: matrix.suite == 'clients'
        uses: actions/setup-node@v6
        with:
          node-version: "24"
      # The runner has Maven, JDK 17 and Rust, whose toolchain root would not find by itself.
      - run: sudo env "PATH=$PATH" "RUSTUP_HOME=$HOME/.rustup" scripts/test-foreign ${{ matrix.suite }}
