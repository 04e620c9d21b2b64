# The programs that each level of set-up needs, and where a missing one comes
# from. Any program of the right name counts, whichever package provides it:
# Docker's containerd.io has runc, for example. Sourced after lib.sh.
. "$ROOT/scripts/apt.sh"
. "$ROOT/scripts/node.sh"
. "$ROOT/scripts/python.sh"

# has PROGRAM-OR-PATH...
has() {
	local name
	for name; do
		if [[ $name = /* ]]; then [ -e "$name" ]; else command -v "$name" >/dev/null; fi || return 1
	done
}

# check_machine stops the script unless it runs as root, with a Go that go.mod accepts.
# The machine's Go downloads and verifies the pinned toolchain, and older versions have flaws in how they verify downloads.
check_machine() {
	local needed have
	needed=go$(sed -n 's/^go //p' "$ROOT/go.mod")
	[ "$(id -u)" = 0 ] || die "run as root: this script installs packages, and sandboxes need mounts and namespaces"
	has go || die "Go is missing: install $needed or newer from https://go.dev/dl"
	have=$(machine_go go -C / env GOVERSION)
	printf '%s\n' "$needed" "$have" | sort -CV ||
		die "$have is too old, and has known security flaws: install $needed or newer from https://go.dev/dl"
}

# install_missing PROGRAM=PACKAGE...
install_missing() {
	local pair missing=()
	for pair; do has "${pair%=*}" || missing+=("${pair#*=}"); done
	[ ${#missing[@]} = 0 ] || install_packages "${missing[@]}"
}

# provide_programs run|microvm|core|test: tools are installed. Servers, and packages
# that conflict with common ones, are only unpacked.
provide_programs() {
	local tools=(/etc/ssl/certs/ca-certificates.crt=ca-certificates ip=iproute2 nft=nftables mke2fs=e2fsprogs mmdebstrap=mmdebstrap git=git)
	! has apt-get || tools+=("$DEBIAN_KEYRING=debian-archive-keyring") # mmdebstrap needs it, and Ubuntu lacks it
	[[ $1 != microvm && $1 != test ]] || tools+=(depmod=kmod xz=xz-utils)
	[[ $1 != core && $1 != test ]] || tools+=(runc=runc ps=procps)
	[ "$1" != test ] || tools+=(qemu-system-x86_64=qemu-system-x86 gcc=gcc /usr/include/stdio.h=libc6-dev iptables-legacy=iptables umoci=umoci zstd=zstd curl=curl jq=jq openssl=openssl ssh=openssh-client rsync=rsync mkfs.xfs=xfsprogs mkfs.btrfs=btrfs-progs sqlite3=sqlite3)
	install_missing "${tools[@]}"

	if ! has docker-registry; then
		unpack registry docker-registry
		launcher bin/docker-registry registry usr/bin/docker-registry
	fi
	[[ $1 = core || $1 = test ]] || return 0

	if ! has mariadbd mariadb mariadb-install-db; then
		unpack mariadb mariadb-server-core mariadb-client-core
		launcher bin/mariadbd mariadb usr/sbin/mariadbd '"$@" --basedir="$root/usr"'
		launcher bin/mariadb-install-db mariadb usr/bin/mariadb-install-db '"$@" --basedir="$root/usr"'
		launcher bin/mariadb mariadb usr/bin/mariadb
	fi
	if ! has redis-server; then
		unpack redis redis-tools
		launcher bin/redis-server redis usr/bin/redis-check-rdb # one binary, which acts by its name
	fi
	provide_busybox
	[ "$1" = test ] || return 0

	if ! has skopeo; then # its package would bring iptables and a DHCP service
		unpack skopeo skopeo
		launcher bin/skopeo skopeo usr/bin/skopeo
	fi
	provide_buildah
	provide_promtool
	provide_balancers
}

# provide_runtime [NAME]: builds gVisor into bin/runsc, or one of OLD_RUNTIMES into bin/runsc-NAME, once for each version of its sources.
provide_runtime() {
	local runsc=$ROOT/bin/runsc${1:+-$1} pin
	pin=$(runsc_stamp "$ROOT")
	[[ ! -x $runsc || $(cat "$runsc.stamp" 2>/dev/null) != "$pin" ]] || return 0
	mkdir -p "$ROOT/bin"
	quiet "gVisor" "$ROOT/scripts/runsc.sh" ${1:+old "$1"} "$runsc.new"
	rm -f "$runsc.stamp" # it may be a link to another checkout's
	mv -f "$runsc.new" "$runsc"
	echo "$pin" >"$runsc.stamp"
}

provide_old_runtimes() {
	local name
	for name in "${OLD_RUNTIMES[@]}"; do provide_runtime "$name"; done
}

# provide_runtime_of_data builds each old runtime that the data directory needs and lacks.
# It asks bin/paddock, which lists no runtimes on a machine where Paddock has never run.
provide_runtime_of_data() {
	local name version listed
	listed=$("$ROOT/bin/paddock" runtime list 2>/dev/null) || return 0
	for name in "${OLD_RUNTIMES[@]}"; do
		version=paddock-$(awk '$1 == "gvisor.dev/gvisor" { print $2 }' "$ROOT/tools/runsc/old/$name/go.mod")
		[[ $listed =~ $version\ +missing ]] || continue
		say "the data directory has memory that needs the gVisor of release $name.0, so that is built too"
		provide_runtime "$name"
	done
}

# provide_console_modules only warns if Node or npm's registry is out of reach, because Paddock works without its web console.
provide_console_modules() {
	[ "${CONSOLE:-}" != off ] || return 0
	(provide_node && "$ROOT/scripts/console.sh" modules) || say "the web console cannot be built; CONSOLE=off skips this step"
}

# Installing buildah would bring iptables and a DHCP service. Debian 13's buildah
# needs netavark to exist, even for a build on the host's network.
provide_buildah() {
	! has buildah || return 0
	unpack buildah buildah netavark
	launcher bin/buildah buildah usr/bin/buildah '"$@"' 'CONTAINERS_HELPER_BINARY_DIR=$root/usr/lib/podman'
}

provide_promtool() {
	! has promtool || return 0
	update_lists prometheus
	# Since Debian 13 it has a package of its own.
	extract "$TOOLS/debian/promtool" "$(apt-cache pkgnames promtool | grep -x promtool || echo prometheus)"
	launcher bin/promtool promtool usr/bin/promtool
}

provide_balancers() {
	local name
	for name in haproxy nginx; do
		! has $name || continue
		unpack $name $name
		launcher bin/$name $name usr/sbin/$name
	done
}

# provide_squid unpacks Debian's Squid with TLS inspection. Its tests use the configuration and helpers of the package.
provide_squid() {
	[ ! -x "$TOOLS/bin/squid" ] || return 0
	unpack squid squid-openssl squid-common squid-langpack
	launcher bin/squid squid "$(find "$TOOLS/debian/squid" -type f -path '*/sbin/squid*' -printf %P -quit)"
}

# Tests copy BusyBox into images, so it must be static. That package would replace
# the usual busybox.
provide_busybox() {
	if ! has busybox || ldd "$(command -v busybox)" &>/dev/null; then
		unpack busybox busybox-static
		mkdir -p "$TOOLS/bin"
		mv "$(find "$TOOLS/debian/busybox" -type f -path '*/bin/busybox')" "$TOOLS/bin/"
	fi
}

# provide_browser provides the programs of the console's tests, and the fonts of their screenshots.
provide_browser() {
	if ! has "${CHROMIUM:-chromium}" && grep -qsx ID=ubuntu /etc/os-release; then
		die "Ubuntu has Chromium only as a snap, which would start a service and cannot read the tests' files: install Chrome, and set CHROMIUM to its path"
	fi
	install_missing "${CHROMIUM:-chromium}=chromium" jq=jq
	! has apt-get || install_missing /usr/share/fonts/opentype/inter=fonts-inter /usr/share/fonts/truetype/dejavu=fonts-dejavu-core
	provide_busybox
}

# provide_new_e2fsck puts e2fsck 1.47.2 or newer, which finds faults that older
# versions miss, into .tools/e2fsprogs.
provide_new_e2fsck() {
	local e2fsck=$TOOLS/e2fsprogs/e2fsck
	! is_new_e2fsck "$e2fsck" || return 0
	if is_new_e2fsck e2fsck; then
		mkdir -p "$TOOLS/e2fsprogs"
		ln -sf "$(command -v e2fsck)" "$e2fsck"
		return
	fi
	(
		lists=$(mktemp -d)
		trap 'rm -rf "$lists"' EXIT
		use_debian "$lists"
		extract "$TOOLS/debian/e2fsprogs" e2fsprogs libext2fs2t64 libcom-err2 libblkid1 libuuid1 libc6
	)
	# It needs a newer C library than this machine may have, and so that library's loader.
	launcher e2fsprogs/e2fsck e2fsprogs "$(find "$TOOLS/debian/e2fsprogs" -type f -name 'ld-linux*.so.*' -printf %P)" '"$root/usr/sbin/e2fsck" "$@"'
	is_new_e2fsck "$e2fsck" || die "the e2fsck of Debian $DEBIAN_VERSION does not run here"
}

is_new_e2fsck() {
	local version
	version=$("$1" -V 2>&1 | awk 'NR == 1 { print $2 }') && printf '%s\n' 1.47.2 "$version" | sort -CV
}

# unpack_with SCRIPT DIR WHAT: fills DIR with scripts/SCRIPT, once for each version of that script and its sources.
unpack_with() {
	local script=$ROOT/scripts/$1 dir=$2 stamp
	stamp=$(cat "$script" - <<<"$DEBIAN_SUITE ${DEBIAN_SECURITY_MIRROR:-}" | sha256sum | cut -c1-16)
	[ "$(cat "$dir/stamp" 2>/dev/null)" != "$stamp" ] || return 0
	say "unpacking into ${dir#"$ROOT"/}, without installing: $3"
	quiet "$3" "$script" "$dir"
	echo "$stamp" >"$dir/stamp"
}

# provide_microvm puts a kernel into bin/microvm, and QEMU into bin/qemu unless the machine's is new enough.
provide_microvm() {
	unpack_with kernel.sh "$ROOT/bin/microvm" linux-image-cloud-amd64
	# Paddock prefers bin/qemu, so one that exists is kept current.
	[ ! -e "$ROOT/bin/qemu" ] && is_new_qemu qemu-system-x86_64 || unpack_with qemu.sh "$ROOT/bin/qemu" qemu-system-x86
}

is_new_qemu() { "$1" -machine help 2>/dev/null | grep '^pc-q35-10\.0 ' >/dev/null; }

# provide_chart_tools puts Helm and OpenTofu into .tools/bin.
provide_chart_tools() {
	from_conda chart kubernetes-helm=4.2.0 opentofu=1.11.5
	mkdir -p "$TOOLS/bin"
	ln -sf ../chart/bin/{helm,tofu} "$TOOLS/bin/"
}

# provide_traefik puts Traefik, which Debian lacks, into .tools/bin.
provide_traefik() {
	from_conda traefik traefik=3.7.1
	mkdir -p "$TOOLS/bin"
	ln -sf ../traefik/bin/traefik "$TOOLS/bin/"
}

# provide_release_tools puts actionlint, the ShellCheck that it calls, and Syft into .tools/bin.
provide_release_tools() {
	from_conda release actionlint=1.7.12 shellcheck=0.11.0 syft=1.44.0
	mkdir -p "$TOOLS/bin"
	ln -sf ../release/bin/{actionlint,shellcheck,syft} "$TOOLS/bin/"
}

# provide_kubernetes puts the programs of a one-node cluster below .tools. They stay
# out of PATH, and the machine's own containerd, if any, is not used.
provide_kubernetes() {
	from_conda kubernetes kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 coredns=1.8.4
	provide_containerd
}

provide_containerd() {
	[ -x "$TOOLS/debian/containerd/usr/bin/containerd" ] || extract "$TOOLS/debian/containerd" containerd containernetworking-plugins
}

# provide_mitmproxy puts Debian's mitmdump into .tools/peers. The Python packages that this machine lacks
# are unpacked with it, and need PYTHONPATH.
provide_mitmproxy() {
	local missing
	! has "$TOOLS/peers/mitmdump" || return 0
	provide_system_pip
	update_lists mitmproxy
	[ "$(apt-cache madison mitmproxy)" ] || { say "this system has no package mitmproxy: bench/egress will leave out that comparison"; return; }
	mapfile -t missing < <(apt_install --simulate mitmproxy | awk '$1 == "Inst" && $2 != "mitmproxy" { print $2 }')
	extract "$TOOLS/debian/mitmproxy" mitmproxy "${missing[@]}"
	launcher peers/mitmdump mitmproxy usr/bin/mitmdump
}
