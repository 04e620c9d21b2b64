#!/bin/sh
# Installs bash, sudo and the tools of the SDKs' ready commands if they are missing, with git, jq and
# socat, and lets the user $1 run sudo without a password.
has() { command -v "$1" >/dev/null 2>&1; }

# missing SS PGREP lists the packages to install, given those that have ss and pgrep.
missing() {
	has bash || echo bash
	has sudo || echo sudo
	has curl || echo curl ca-certificates
	has ss || echo "$1"
	has pgrep || echo "$2"
}

add() {
	if has apt-get; then
		DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "$@"
	elif has apk; then
		apk add --no-cache "$@"
	elif has dnf || has microdnf || has yum; then
		"$(command -v dnf || command -v microdnf || command -v yum)" install -y "$@"
	elif has zypper; then
		zypper --non-interactive install "$@"
	elif has pacman; then
		pacman -Sy --noconfirm "$@"
	else
		return 1
	fi
}

# shellcheck disable=SC2046 # the package names are separate words
install_missing() {
	if has apt-get; then
		apt-get update -q && add $(missing iproute2 procps)
	elif has apk || has zypper; then
		add $(missing iproute2 procps)
	elif has pacman; then
		add $(missing iproute2 procps-ng)
	else
		add $(missing iproute procps-ng)
	fi
}

# The other tools that E2B's builds add are optional, and some repositories lack one. They follow only a
# successful install, so that a base that is prepared for builds without a network never waits for one.
if [ -n "$(missing ss pgrep)" ]; then
	if install_missing; then
		for tool in git jq socat; do
			has $tool || add $tool || echo "warning: could not install: $tool" >&2
		done
	else
		echo "warning: could not install: $(missing ss pgrep | tr '\n' ' ')" >&2
	fi
fi
for tool in bash sudo; do
	has "$tool" || {
		echo "the base has no $tool and it could not be installed; use a base that has it" >&2
		exit 1
	}
done

rule="$1 ALL=(ALL:ALL) NOPASSWD: ALL"
grep -qsxF "$rule" /etc/sudoers || echo "$rule" >>/etc/sudoers
