# On each push and pull request, .ci/run and short jobs on macOS and Windows. Every night, also the release checks and the benchmarks.
name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}-${{ github.event_name }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade test builds the commit of each stored format.
          fetch-depth: 0
      - uses: actions/setup-dotnet@0f4a354dd5547a28c70b7853dbd95d5b67886e73 # v6.1.0
        with:
          global-json-file: global.json
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      # The container tests use the runner's engine, whose address is in DOCKER_HOST. A download must not count against their time limits.
      - run: docker pull redis:8.8 && docker pull redis:8.10
      - run: .ci/run
        env:
          DOCKER_HOST: unix:///var/run/docker.sock

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-dotnet@0f4a354dd5547a28c70b7853dbd95d5b67886e73 # v6.1.0
        with:
          global-json-file: global.json
      - run: brew install redis
      - run: dotnet test Tests/Fast.slnf -c Release --filter Speed=Fast

  # The runner has neither Redis nor Linux containers, so the tests that need a server are skipped.
  windows:
    runs-on: windows-2025
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-dotnet@0f4a354dd5547a28c70b7853dbd95d5b67886e73 # v6.1.0
        with:
          global-json-file: global.json
      - run: dotnet build AspireRedis.sln -c Release
      - run: dotnet test AspireRedis.sln -c Release --no-build --filter "Speed!=Long"

  release-checks:
    if: github.event_name == 'schedule'
    uses: ./.github/workflows/release-checks.yml

  # Only checks that each suite still runs. The figures of a shared runner mean little.
  benchmarks:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        suite: [availability, backlog, costs, fairness, growth, locks, migration, orders, outbox, projections, rate-limits,
          sagas, schedules, streams, transactions]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-dotnet@0f4a354dd5547a28c70b7853dbd95d5b67886e73 # v6.1.0
        with:
          global-json-file: global.json
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      - run: eng/setup ${{ contains(fromJSON('["orders", "outbox", "projections", "sagas", "transactions"]'), matrix.suite) && '--postgres' || '' }}
      - if: matrix.suite == 'outbox'
        run: sudo apt-get update && sudo apt-get install -y --no-install-recommends rabbitmq-server
      - run: dotnet run -c Release --project Benchmarks -- ${{ matrix.suite }} --quick
