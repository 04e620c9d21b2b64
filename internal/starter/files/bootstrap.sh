#!/bin/sh
# Installs the core packages over their unpacked files, so that their scripts run and dpkg knows them.
set -eu
export DEBIAN_FRONTEND=noninteractive
cd /packages

cat >/etc/dpkg/dpkg.cfg.d/paddock <<EOF
force-unsafe-io
path-exclude /usr/share/doc/*
path-include /usr/share/doc/*/copyright
path-exclude /usr/share/info/*
path-exclude /usr/share/locale/*/*
path-exclude /usr/share/man/*/*
EOF
# A sandbox has no init system that could start a package's service.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d

# forced ACTION FILE...: dpkg does not know the unpacked files yet, so it would warn of each dependency.
forced() {
	action=$1
	shift
	dpkg --force-depends "$action" "$@" 2>errors || { tail -n 30 errors >&2; exit 1; }
	rm "$@"
}

# The other packages' scripts assume awk, the system's users and its directories.
ln -s mawk /usr/bin/awk
forced --install base-passwd.deb
forced --install base-files.deb
rm /usr/bin/awk
forced --install mawk.deb libc6.deb dpkg.deb
forced --unpack ./*.deb
dpkg --configure --pending

cat >/etc/apt/sources.list.d/debian.sources <<EOF
Types: deb
URIs: http://deb.debian.org/debian
Suites: trixie trixie-updates
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg

Types: deb
URIs: http://deb.debian.org/debian-security
Suites: trixie-security
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
EOF
cd /
rm -r /packages
