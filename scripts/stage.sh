# Lays out the files that every package holds. Sourced after lib.sh.
# VERSION overrides the version, ARCH selects amd64 or arm64, and BIN names a
# directory of programs to use instead of building them.
VERSION=$("$ROOT/scripts/version.sh")
[[ $VERSION =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9][0-9a-z.]*)?$ ]] || die "VERSION is '$VERSION': use X.Y.Z or X.Y.Z-N"
native=$(go env GOHOSTARCH)
ARCH=${ARCH:-$native}
[[ $ARCH = amd64 || $ARCH = arm64 ]] || die "ARCH is '$ARCH': use amd64 or arm64"
export VERSION ARCH
console=$ROOT/internal/frontends/console/dist/app
programs=(paddock paddock-guest paddock-vminit runsc "${OLD_RUNTIMES[@]/#/runsc-}")

# build_programs DIR
build_programs() {
	local name
	"$ROOT/scripts/console.sh" build
	quiet "paddock for $ARCH" env -C "$ROOT" CGO_ENABLED=0 GOOS=linux GOARCH="$ARCH" \
		go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$VERSION" -o "$1/" ./cmd/paddock ./cmd/paddock-guest ./cmd/paddock-vminit
	quiet "gVisor for $ARCH" env GOOS=linux GOARCH="$ARCH" PACKAGE_VERSION="$VERSION" "$ROOT/scripts/runsc.sh" "$1/runsc"
	for name in "${OLD_RUNTIMES[@]}"; do
		quiet "gVisor of $name.0 for $ARCH" env GOOS=linux GOARCH="$ARCH" "$ROOT/scripts/runsc.sh" old "$name" "$1/runsc-$name"
	done
}

# modules DIR PACKAGE...: prints the path, version and directory of each module that the packages link.
modules() {
	CGO_ENABLED=0 GOOS=${TARGET_OS:-linux} GOARCH=$ARCH go -C "$1" list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' "${@:2}"
}

# licences LIST: prints the licences of Go and of a list from modules.
licences() {
	local path version dir file found
	while read -r path version dir; do
		found=
		for file in "$dir"/{LICEN[CS]E,Licen[cs]e,licen[cs]e,COPYING,NOTICE}*; do
			[ -f "$file" ] || continue
			printf '\n======== %s %s: %s\n\n' "$path" "$version" "${file##*/}"
			cat "$file"
			found=1
		done
		[ -n "$found" ] || die "the module $path has no licence file"
	done < <(echo "Go $(go env GOVERSION) $(go env GOROOT)" && sort -u <<<"$1")
}

# notices: prints the licences of everything that is linked into the programs.
notices() {
	local list name
	list=$(modules "$ROOT" ./cmd/... && gvisor_go modules "$ROOT/tools/runsc" tool)
	for name in "${OLD_RUNTIMES[@]}"; do list+=$'\n'$(old_go "$name" modules "$ROOT/tools/runsc/old/$name" tool); done
	cat <<-EOF
		Paddock's programs contain the following software.

		runsc and runsc-0.* are modified builds of gVisor (gvisor.dev/gvisor, Apache License 2.0). The changes
		are in tools/runsc and scripts/runsc.sh of Paddock's source.
	EOF
	licences "$list"
	[ ! -f "$console/licenses.txt" ] || { echo && cat "$console/licenses.txt"; }
}

# stage DIR: fills DIR with bin/, LICENSE and THIRD_PARTY_NOTICES.
stage() {
	local name
	mkdir -p "$1/bin"
	if [ -n "${BIN:-}" ]; then
		for name in "${programs[@]}"; do cp "$BIN/$name" "$1/bin/"; done
	else
		build_programs "$1/bin"
	fi
	cp "$ROOT/LICENSE" "$1/"
	notices >"$1/THIRD_PARTY_NOTICES"
	chmod -R u=rwX,go=rX "$1"
}

# lay_out STAGED PREFIX: installs a staged directory below PREFIX, such as /usr.
# Each program replaces its predecessor by a rename, since that one may be running.
lay_out() {
	local name lib=$2/lib/paddock
	(umask 022 && mkdir -p "$lib" "$2/bin" "$2/share/doc/paddock")
	for name in "${programs[@]}"; do
		install -m 755 "$1/bin/$name" "$lib/$name.new"
		mv -f "$lib/$name.new" "$lib/$name"
	done
	ln -sfn ../lib/paddock/paddock "$2/bin/paddock"
	install -m 644 "$1/LICENSE" "$1/THIRD_PARTY_NOTICES" "$2/share/doc/paddock/"
}
