# A tag such as v0.1.0 builds and tests the packages, and attaches them to a GitHub release. eng/release lists the steps before the tag.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: write

jobs:
  release-checks:
    uses: ./.github/workflows/release-checks.yml

  release:
    needs: release-checks
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          # The build and the tests do not need the token, which can write to the repository.
          persist-credentials: false
      - uses: actions/setup-dotnet@67a3573c9a986a3f9c594539f4ab511d57bb3ce9 # v4.3.1
        with:
          global-json-file: global.json
      - run: eng/release "$GITHUB_REF_NAME"
      - run: ./test --all
      - run: >-
          gh release create "$GITHUB_REF_NAME" artifacts/release/*nupkg --verify-tag --notes-file artifacts/release/notes.md
          --prerelease=${{ contains(github.ref_name, '-') }}
        env:
          GH_TOKEN: ${{ github.token }}
