# .github/workflows/paddock.yml: the label "paddock" on an issue or a pull request starts a run.
# Anyone with the Triage role or above can add labels. See docs/guides/follow-ups.md.
name: Paddock

on:
  issues:
    types: [labeled]
  # This event uses the workflow of the repository itself, never that of the pull request.
  # Do not add a checkout: the job has the API key.
  # A public repository gets it only if an Actions policy allows it.
  pull_request_target:
    types: [labeled]
  # The comment "/paddock" on a pull request needs no such policy.
  issue_comment:
    types: [created]

permissions: {}

jobs:
  run:
    if: >-
      github.event.label.name == 'paddock' ||
      (github.event.issue.pull_request && github.event.comment.body == '/paddock' &&
      contains(fromJSON('["OWNER", "MEMBER", "COLLABORATOR"]'), github.event.comment.author_association))
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    concurrency: paddock-${{ github.event.issue.number || github.event.pull_request.number }}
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
