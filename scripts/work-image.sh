#!/usr/bin/env bash
# Prints the path of the image in which bench/sandbox times everyday work.
exec "$(dirname "$0")/image.sh" bash,coreutils,git,python3,python3-pip,python3-pip-whl,python3-setuptools-whl,libpython3.11-testsuite,gcc,libc6-dev,zlib1g-dev
