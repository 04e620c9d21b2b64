#!/bin/sh
# Installs the package, if the module names one, and runs `paddock install` with the
# given arguments. The module's other files are beside this one.
set -eu
cd "$(dirname "$0")"
here=$PWD

if [ -e package.sha256 ]; then
	read -r _ package <package.sha256
	work=$(mktemp -d /var/tmp/paddock-install.XXXXXX) # /run may be too small
	trap 'rm -rf "$work"' EXIT
	curl --fail --silent --show-error --location --globoff --retry 10 --retry-connrefused --config download.curl --output "$work/$package"
	(cd "$work" && sha256sum --check "$here/package.sha256")
	case $package in
	*.deb)
		export DEBIAN_FRONTEND=noninteractive
		apt() { apt-get --yes -o DPkg::Lock::Timeout=600 "$@"; }
		apt install "$work/$package" || { apt update && apt install "$work/$package"; }
		;;
	*) dnf install --assumeyes "$work/$package" ;;
	esac
fi

# Paddock rejects a data directory that holds other files, such as a new disk's lost+found, and is open to other users.
[ ! -d /var/lib/paddock/lost+found ] || chmod 700 /var/lib/paddock
paddock install --config "$here/paddock.yaml" --timeout 15m "$@"
rm -f paddock.yaml join-token download.curl
