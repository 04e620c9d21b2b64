name: Vulnerabilities

on:
  schedule:
    - cron: "23 4 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  scan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: |
          . scripts/lib.sh
          gvisor_go go -C tools build -o ../.tools/bin/ golang.org/x/vuln/cmd/govulncheck
      - name: Scan the programs, gVisor and the standard library
        run: scripts/vulncheck.sh
      - name: Scan the web console's packages
        if: ${{ !cancelled() }}
        run: npm --prefix web audit --omit=dev --package-lock-only
