name: Free disk space
description: Removes unused toolchains from a GitHub-hosted runner, which guarantees only 14 GB.

runs:
  using: composite
  steps:
    - if: ${{ runner.environment == 'github-hosted' }}
      shell: bash
      run: |
        sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift /opt/hostedtoolcache/CodeQL
        df -h .
