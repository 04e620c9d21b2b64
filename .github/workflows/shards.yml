name: All tests

on:
  schedule:
    - cron: "41 1 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - id: list
        run: |
          scripts/shards.sh check
          echo "shards=$(scripts/shards.sh names | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"
  shard:
    needs: list
    name: ${{ matrix.shard }}
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    runs-on: ${{ vars.CI_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 180
    steps:
      # The upgrade tests build earlier releases from the history.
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
      - env:
          SHARD: ${{ matrix.shard }}
        run: sudo env "PATH=$PATH" make test-all "SHARD=$SHARD" TEST_FULL=1
      - name: Show the inputs that failed a fuzz target
        if: ${{ failure() }}
        run: git ls-files -z --others --exclude-standard '*/testdata/fuzz/*' | xargs -0r tail -v -n +1
