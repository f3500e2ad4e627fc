# Runs each part of eng/release-checks on a runner of its own.
name: release-checks

on: [workflow_call, workflow_dispatch]

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      # The Kubernetes node needs Debian and cgroups v1, which GitHub's runners do not have.
      - id: list
        run: echo "parts=$(eng/release-checks --list | jq -Rnc '[inputs] - ["kubernetes"]')" >>"$GITHUB_OUTPUT"

  check:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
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
      # The tests use the runner's engine and the official images. Only root can read the secrets of a deployment.
      - run: docker pull redis:8.8 && docker pull redis:8.10
      - run: sudo --preserve-env env "PATH=$PATH" eng/release-checks ${{ matrix.part }}
        env:
          COMPOSE_TESTS: 1
          DOCKER_HOST: unix:///var/run/docker.sock
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: release-check-${{ matrix.part }}
          path: artifacts/release-checks/${{ matrix.part }}.row
          if-no-files-found: error
