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
      # The Linux tarball of `make package`, from an address of your own.
      - run: |
          cd "$(mktemp -d)"
          curl --fail --silent --show-error --location --output paddock.tar.gz "${PADDOCK_TARBALL_URL:?}"
          echo "${PADDOCK_TARBALL_SHA256:?}  paddock.tar.gz" | sha256sum --check
          tar -xf paddock.tar.gz --strip-components=1
          echo "$PWD/bin" >>"$GITHUB_PATH"
        env:
          PADDOCK_TARBALL_URL: ${{ vars.PADDOCK_TARBALL_URL }}
          PADDOCK_TARBALL_SHA256: ${{ vars.PADDOCK_TARBALL_SHA256 }}
      # Only the URL reaches the shell. The server reads the text.
      - run: paddock run --from "$URL" --pr --timeout 45m
        env:
          URL: ${{ github.event.issue.html_url || github.event.pull_request.html_url }}
          PADDOCK_ADDRESS: ${{ vars.PADDOCK_ADDRESS }}
          PADDOCK_API_KEY: ${{ secrets.PADDOCK_API_KEY }}
