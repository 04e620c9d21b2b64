#!/bin/sh
# Precedes runc in PATH, where containerd and BuildKit look for it.
if [ -s /.paddock/trust/env ] && [ -x /usr/bin/python3 ]; then
	for word; do
		case $word in create | run | exec | delete) exec /usr/bin/python3 -IS /usr/local/lib/runc-trust.py "$word" "$@" ;; esac
	done
fi
exec /usr/sbin/runc "$@"
