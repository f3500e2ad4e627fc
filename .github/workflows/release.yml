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
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          # The build and the tests do not need the token.
          persist-credentials: false
      - uses: actions/setup-dotnet@67a3573c9a986a3f9c594539f4ab511d57bb3ce9 # v4.3.1
        with:
          global-json-file: global.json
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: 26
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          pattern: release-check-*
          merge-multiple: true
          path: artifacts/release-checks
      - run: eng/release "$GITHUB_REF_NAME"
      - run: ./test --all
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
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
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: release
          path: artifacts/release
      - run: >-
          gh release create "$GITHUB_REF_NAME" artifacts/release/*nupkg artifacts/release/release-checks.md
          --verify-tag --notes-file artifacts/release/notes.md --prerelease=${{ contains(github.ref_name, '-') }}
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
