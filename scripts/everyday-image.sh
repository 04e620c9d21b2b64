#!/usr/bin/env bash
# Makes the root filesystem of test/everyday, and prints its path.
packages=(
	acl attr bindfs bubblewrap chromium curl fonts-dejavu-core fuse3 gcc gdb git iproute2 iputils-ping libc6-dev libcap2-bin lsof
	mtr-tiny net-tools nodejs openjdk-17-jre-headless openssh-client openssh-server postgresql procps psmisc python3 redis-server
	screen strace sudo tmux
)
IFS=,
exec "$(dirname "$0")/image.sh" "${packages[*]}"
