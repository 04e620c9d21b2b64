name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml
  shards:
    uses: ./.github/workflows/shards.yml
  scan:
    uses: ./.github/workflows/vulnerabilities.yml
  draft:
    needs: [test, shards, scan]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/free-disk
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - name: Check the tag against VERSION and the changelog
        run: |
          test "$GITHUB_REF_NAME" = "v$(scripts/version.sh)"
          awk -v heading="## ${GITHUB_REF_NAME#v}" '/^## / { inside = $0 == heading; next } inside' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          test -s "$RUNNER_TEMP/notes.md"
      - name: Build the Linux packages with their SBOMs, and the clients
        run: |
          sudo env "PATH=$PATH" make package ARCH=arm64
          sudo env "PATH=$PATH" make package
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file "$RUNNER_TEMP/notes.md" dist/*
