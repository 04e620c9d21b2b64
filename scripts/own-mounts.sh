#!/bin/sh
# An -exec program for `go test` that gives each package's tests a mount namespace of their own.
# Otherwise every sandbox or container that starts would copy the other packages' mounts, and keep
# their file systems and loop devices in use after they are unmounted.
# usage: own-mounts.sh TEST-BINARY ARG...
# The new /run/netns hides the other packages' entries, which `ip` would report as invalid.
# Mounts are shared inside the namespace, as systemd makes them on a host.
exec unshare --mount sh -ec 'mount --make-rshared /; mkdir -p /run/netns; mount -t tmpfs netns /run/netns; exec "$@"' sh "$@"
