#!/bin/sh
# Restarts a running installation with the new programs. A first install starts nothing.
set -e
# dpkg passes "configure"; rpm passes the number of installed versions.
case $1 in configure | [0-9]*) ;; *) exit 0 ;; esac
for file in $(grep -ls '^# Written by .paddock install' /etc/systemd/system/paddock*.service); do
	unit=${file##*/}
	if [ "$unit" != paddock-sandboxes.service ] && [ -d /run/systemd/system ] && systemctl is-active --quiet "$unit"; then
		# The variables of whoever runs the package manager must not change the settings.
		exec env -u PADDOCK_CONFIG -u PADDOCK_DATA_DIR /usr/lib/paddock/paddock install --skip-checks
	fi
done
echo 'To start Paddock under systemd, run: paddock install'
