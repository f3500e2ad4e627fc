# A tag such as v0.4.0 builds and tests the packages, and attaches them to a GitHub release. eng/release lists the steps before the tag.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  release-checks:
    uses: ./.github/workflows/release-checks.yml

  build:
    needs: release-checks
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The build and the tests do not need the token.
          persist-credentials: false
      - uses: actions/setup-dotnet@0f4a354dd5547a28c70b7853dbd95d5b67886e73 # v6.1.0
        with:
          global-json-file: global.json
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          pattern: release-check-*
          merge-multiple: true
          path: artifacts/release-checks
      - run: eng/release "$GITHUB_REF_NAME"
      - run: ./test --all
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: release
          path: artifacts/release
          if-no-files-found: error

  # Only this job can write to the repository, so it runs no code of the repository or of its dependencies.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: release
          path: artifacts/release
      - run: >-
          gh release create "$GITHUB_REF_NAME" artifacts/release/*nupkg artifacts/release/release-checks.md
          --verify-tag --notes-file artifacts/release/notes.md --prerelease=${{ contains(github.ref_name, '-') }}
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
