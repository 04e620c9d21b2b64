# A failure here means that the makers of an agent or of Harbor have changed something. No release waits for this workflow.
name: Newest agents and Harbor

on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  latest:
    name: ${{ matrix.agent }}
    strategy:
      fail-fast: false
      matrix:
        agent: [claude, codex, gemini, opencode]
    runs-on: ${{ vars.CI_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/free-disk
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: sudo env "PATH=$PATH" sh -c 'make build && scripts/setup.sh test'
      - env:
          AGENT: ${{ matrix.agent }}
        run: sudo env "PATH=$PATH" scripts/test-latest-agent.sh "$AGENT"

  harbor:
    runs-on: ${{ vars.CI_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - uses: ./.github/actions/free-disk
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: sudo env "PATH=$PATH" sh -c 'make build && scripts/setup.sh harnesses'
      - run: sudo env "PATH=$PATH" scripts/test-latest-harbor.sh
