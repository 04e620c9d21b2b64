# .gitea/workflows/paddock.yml: the label "paddock" on an issue or a pull request starts a run.
# Anyone with write access to issues or pull requests can add labels. See docs/guides/follow-ups.md.
name: Paddock

on:
  issues:
    types: [labeled]
  # This event uses the workflow of the base branch, never that of the pull request.
  # Do not add a checkout: the job has the API key.
  pull_request_target:
    types: [labeled]

jobs:
  run:
    if: contains(github.event.changes.added_labels.*.name, 'paddock')
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/setup-go@4a3601121dd01d1626a1e23e37211e3254c1c06c # v6.4.0
        with:
          go-version: "1.26"
          cache: false
      - run: go install "github.com/paddock-dev/paddock/cmd/paddock@${VERSION:-latest}"
        env:
          VERSION: ${{ vars.PADDOCK_VERSION }}
      # Only the URL reaches the shell. The server reads the text.
      - run: paddock run --from "$URL" --pr --timeout 45m
        env:
          URL: ${{ github.event.issue.html_url || github.event.pull_request.html_url }}
          PADDOCK_ADDRESS: ${{ vars.PADDOCK_ADDRESS }}
          PADDOCK_API_KEY: ${{ secrets.PADDOCK_API_KEY }}
