#!/usr/bin/env bash
# Makes the root filesystem of test/linux, which has CPython's own tests, and prints its path.
exec "$(dirname "$0")/image.sh" libpython3.11-testsuite,netbase,python3
