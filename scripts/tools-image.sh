#!/usr/bin/env bash
# Makes the root filesystem for the tests of Dockerfile builds, and prints its path. It has npm
# and a small C compiler.
exec "$(dirname "$0")/image.sh" nodejs,npm,tcc,libc6-dev,make
