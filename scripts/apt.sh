# Two ways to get a Debian package: install it, or unpack it below .tools.
# Sourced after lib.sh.
export DEBIAN_FRONTEND=noninteractive
DEBIAN_KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg
# The release from which QEMU and the guest kernel come. It must still get security updates.
DEBIAN_SUITE=trixie DEBIAN_VERSION=13

lists_updated=
update_lists() {
	command -v apt-get >/dev/null || die "apt-get is missing: install the equivalents of these Debian packages: $*"
	[ -n "$lists_updated" ] || quiet "package lists" apt-get update -q
	lists_updated=1
}

installed() { dpkg-query -W -f '${Status}\n' "$1" 2>/dev/null | grep 'ok installed' >/dev/null; }

apt_install() {
	LC_ALL=C NEEDRESTART_SUSPEND=1 apt-get install -y -q --no-remove --no-upgrade --no-install-recommends \
		-o APT::Get::AutomaticRemove=false -o DPkg::Options::=--force-confold \
		-o "DPkg::Path=$ROOT/scripts/no-services:/usr/sbin:/usr/bin:/sbin:/bin" "$@"
}

# install_packages PACKAGE...: lists what apt will add, then installs it. No
# package is removed, and no service is enabled, started or restarted.
install_packages() {
	local plan added upgraded
	update_lists "$@"
	plan=$(apt_install --simulate "$@" 2>&1) ||
		die "nothing was installed: apt cannot add $* to the packages that this machine has. Provide the programs in another way and run this again."$'\n'"$plan"
	added=$(awk '$1 == "Inst" && $3 !~ /^\[/ { printf " %s", $2 }' <<<"$plan")
	upgraded=$(awk '$1 == "Inst" && $3 ~ /^\[/ { printf " %s", $2 }' <<<"$plan")
	[ -n "$added" ] || die "$* is installed, but its files are missing or not in PATH"
	say "installing with apt:$added"
	[ -z "$upgraded" ] || say "these need newer versions of:$upgraded"
	quiet "packages" apt_install "$@"
}

# extract DIR PACKAGE...: downloads the packages and puts their files into DIR.
# None of their scripts runs.
extract() {
	local dir=$1 deb
	shift
	say "unpacking into ${dir#"$ROOT"/}, without installing: $*"
	rm -rf "$dir"
	mkdir -p "$dir/debs"
	quiet "download" env -C "$dir/debs" apt-get download -q -o APT::Sandbox::User=root "$@"
	for deb in "$dir"/debs/*.deb; do dpkg-deb -x "$deb" "$dir"; done
	rm -r "$dir/debs"
}

# unpack NAME PACKAGE...: extracts the packages, and the libraries that they need
# and this machine lacks, into .tools/debian/NAME.
unpack() {
	local dir=$TOOLS/debian/$1 plan library libraries=()
	shift
	update_lists "$@"
	# Resolved against an empty system, where nothing conflicts.
	plan=$(LC_ALL=C apt-get install --simulate --no-remove --no-install-recommends -o Dir::State::Status=/dev/null -o Dir::Cache::pkgcache= "$@" 2>&1) ||
		die "apt cannot provide $*"$'\n'"$plan"
	for library in $(awk '$1 == "Inst" && $2 ~ /^lib/ { print $2 }' <<<"$plan"); do
		installed "$library:$(dpkg --print-architecture)" || installed "$library:all" || libraries+=("$library")
	done
	extract "$dir" "$@" "${libraries[@]}"
}

# launcher COMMAND NAME PATH [ARGUMENTS [VARIABLES]]: writes the script .tools/COMMAND, which
# runs PATH of .tools/debian/NAME with the libraries there. ARGUMENTS and VARIABLES are
# shell text that may use $root and "$@".
launcher() {
	local script=$TOOLS/$1 arguments=${4:-'"$@"'} libraries=lib/$(uname -m)-linux-gnu
	[ -x "$TOOLS/debian/$2/$3" ] || die "the packages of $2 have no $3"
	mkdir -p "$(dirname "$script")"
	cat >"$script.new" <<-EOF
		#!/bin/bash
		root=\$(cd "\${0%/*}/../debian/$2" && pwd)
		${5:+$5 }LD_LIBRARY_PATH=\$root/usr/$libraries:\$root/$libraries exec -a "\${0##*/}" "\$root/$3" $arguments
	EOF
	chmod +x "$script.new"
	mv "$script.new" "$script"
}

# describe_packages DIR DEB...: writes DIR/SOURCE, which says where the source code of these
# packages is, and DIR/packages, which lists them for the SBOM in the format of dpkg's status file.
describe_packages() {
	local deb
	{
		echo "These files come from Debian's packages. See the file copyright for their licenses."
		echo "Their complete source code is at:"
		echo
		for deb in "${@:2}"; do dpkg-deb --show --showformat '${source:Package} (= ${source:Version}),${Built-Using}\n' "$deb"; done |
			tr , '\n' | sed -n 's|^ *\(.*\) (= \(.*\))|https://snapshot.debian.org/package/\1/\2/|p' | sort -u
	} >"$1/SOURCE"
	for deb in "${@:2}"; do
		dpkg-deb --field "$deb" Package Source Version Architecture Maintainer
		printf 'Status: install ok installed\n\n'
	done >"$1/packages"
}

# machine_mirror LABEL DEFAULT: prints the address from which this machine's apt gets that archive.
machine_mirror() {
	apt-get indextargets --format '$(REPO_URI) $(LABEL)' 'Created-By: Packages' |
		awk -v label="$1" -v uri="$2" 'NF == 2 && $2 == label && !found++ { uri = $1 } END { print uri }'
}

# use_debian DIR: points apt, for the rest of this shell, at DEBIAN_SUITE and its security updates,
# whatever this machine runs. The lists go into DIR. The keys are Paddock's, because a machine's may be too old.
use_debian() {
	local dir=$1 main security
	command -v apt-get >/dev/null || die "apt-get is missing, so Debian's packages cannot be downloaded"
	main=${DEBIAN_MIRROR:-$(machine_mirror Debian http://deb.debian.org/debian)}
	security=${DEBIAN_SECURITY_MIRROR:-$(machine_mirror Debian-Security http://deb.debian.org/debian-security)}
	mkdir -p "$dir/lists/partial"
	cat "$ROOT"/internal/templates/starter/debian/keys/*.gpg >"$dir/keys.gpg"
	{
		echo "deb [signed-by=$dir/keys.gpg] $main $DEBIAN_SUITE main"
		[ "$security" = none ] || echo "deb [signed-by=$dir/keys.gpg] $security $DEBIAN_SUITE-security main"
	} >"$dir/sources.list"
	cat >"$dir/apt.conf" <<-EOF
		Dir::Etc::SourceList "$dir/sources.list";
		Dir::Etc::SourceParts "/dev/null";
		Dir::Etc::Preferences "/dev/null";
		Dir::Etc::PreferencesParts "/dev/null";
		Dir::State::Lists "$dir/lists";
		Dir::State::Status "/dev/null";
		Dir::Cache "$dir";
		APT::Sandbox::User "root";
		APT::Update::Error-Mode "any";
		Acquire::Languages "none";
		Binary::apt-get::APT::Default-Release "";
		Binary::apt-cache::APT::Default-Release "";
	EOF
	export APT_CONFIG=$dir/apt.conf
	quiet "package lists of Debian $DEBIAN_VERSION" apt-get update -q
}
