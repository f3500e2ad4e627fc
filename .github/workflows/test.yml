# On each push and pull request, ./test; every night, ./test --all with the long tests, and the tests of deploy/compose.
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
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      - run: ./test ${{ github.event_name == 'schedule' && '--all' || '' }}

  compose:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          global-json-file: global.json
      # The runner has Docker and can pull the official images. Only root can read the secrets of a deployment.
      - run: sudo --preserve-env env "PATH=$PATH" COMPOSE_TESTS=1 ./test --filter ComposeTests
