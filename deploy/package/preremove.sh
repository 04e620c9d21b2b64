#!/bin/sh
# Stops everything before the programs go. Configuration and data stay.
set -e
# On an upgrade, dpkg passes "upgrade" and rpm passes 1.
case $1 in remove | 0) ;; *) exit 0 ;; esac
[ ! -d /run/systemd/system ] || /usr/lib/paddock/paddock uninstall
