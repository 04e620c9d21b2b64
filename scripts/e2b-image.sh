#!/usr/bin/env bash
# Makes the root filesystem for the tests of the E2B API, and prints its path. Like
# E2B's own images, it has the user `user` with passwordless sudo.
exec "$(dirname "$0")/image.sh" sudo,busybox,openssl \
	'chroot "$1" useradd --create-home --shell /bin/bash user && echo "user ALL=(ALL) NOPASSWD: ALL" >"$1/etc/sudoers.d/user"'
