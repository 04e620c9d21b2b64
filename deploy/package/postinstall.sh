#!/bin/sh
# Restarts a running installation with the new programs. A first install starts nothing.
set -e
# dpkg passes "configure"; rpm passes the number of installed versions.
case $1 in configure | [0-9]*) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ] && systemctl is-active --quiet paddock.service 'paddock-*.service'; then
	/usr/lib/paddock/paddock install --skip-checks
else
	echo 'To start Paddock under systemd, run: paddock install'
fi
