#!/bin/sh
# Installs the packages next to this script. apt orders them and checks their dependencies.
set -eu
DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends --no-remove \
	-o Dpkg::Use-Pty=false -o APT::Sandbox::User=root /packages/*.deb
rm -rf /packages /var/cache/apt/*.bin /var/cache/debconf/*-old /var/lib/dpkg/*-old
