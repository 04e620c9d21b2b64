#!/usr/bin/env bash
# Builds the release files into DIST (default dist/), with their SHA256SUMS.
# usage: package.sh [deb] [rpm] [tar] [microvm] [image] [chart] [sbom] [clients] [python]; the default is all of them.
# See stage.sh for VERSION, ARCH and BIN. IMAGE_NAME is the image's repository.
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
. "$ROOT/scripts/stage.sh"
has_microvm() { [[ $ARCH = amd64 && $native = amd64 ]]; }
has_image() { [[ $ARCH = "$native" || $ARCH = arm64 ]]; }
kinds=("$@")
if [ $# = 0 ]; then
	kinds=(deb rpm tar chart sbom)
	! has_microvm || kinds+=(microvm)
	if has_image; then kinds+=(image); else say "skipping the image, which must be built on an $ARCH machine"; fi
	[ "$ARCH" != "$native" ] || kinds+=(clients python)
fi
for kind in "${kinds[@]}"; do
	case $kind in
	deb | rpm | tar | chart | sbom | clients | python) ;;
	microvm) has_microvm || die "the microvm package is only for amd64, and must be built on such a machine" ;;
	image) has_image || die "the image for $ARCH must be built on an $ARCH machine" ;;
	*) die "usage: package.sh [deb] [rpm] [tar] [microvm] [image] [chart] [sbom] [clients] [python]" ;;
	esac
done
image_name=${IMAGE_NAME:-localhost/paddock}
[[ $image_name =~ ^[a-z0-9][a-z0-9._:/-]*$ ]] || die "IMAGE_NAME is '$image_name': use a repository such as registry.example.com/paddock"
dist=$(realpath -m "${DIST:-$ROOT/dist}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
staged=$work/paddock-$VERSION staged_microvm=$work/microvm/paddock-$VERSION out=$work/out
mkdir -p "$out" "$dist"
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --no-show-signature --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

archive() { tar --create --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$@"; }
digest() { sha256sum | cut -d' ' -f1; }

# with_nfpm deb|rpm [CONFIG]
with_nfpm() {
	local release=1
	[[ $VERSION != *-* ]] || release=${VERSION#*-}
	cp "$ROOT"/deploy/package/* "$work/"
	ln -sfn "$staged" "$work/staged"
	ln -sfn "$staged_microvm" "$work/staged-microvm"
	env -C "$work" PACKAGE_VERSION="${VERSION%%-*}" PACKAGE_RELEASE="$release" nfpm package --config "${2:-nfpm.yaml}" --packager "$1" --target "$out/"
}
make_deb() { with_nfpm deb; }
make_rpm() { with_nfpm rpm; }
make_tar() { archive -C "$work" "${staged##*/}" | gzip -n >"$out/paddock-$VERSION-linux-$ARCH.tar.gz"; }

# stage_microvm DIR: fills DIR with bin/microvm and bin/qemu. Like the image's base, they are kept for a week.
stage_microvm() {
	local cache=$ROOT/.cache/package-microvm part
	[ -n "$(find "$cache" -maxdepth 0 -mtime -7 2>/dev/null)" ] || rm -rf "$cache"
	unpack_with kernel.sh "$cache/microvm" linux-image-cloud-amd64
	unpack_with qemu.sh "$cache/qemu" qemu-system-x86
	mkdir -p "$1/bin"
	tar -c -C "$cache" --exclude=stamp --exclude=microvm/lib microvm qemu | tar -x -C "$1/bin" # lib/ is for tests
	# Debian's copyright files refer to these texts.
	for part in microvm qemu; do cp -rL /usr/share/common-licenses "$1/bin/$part/"; done
	chmod -R u=rwX,go=rX "$1"
	find "$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
}

# The tarball unpacks into the directory of Paddock's own.
make_microvm() {
	with_nfpm deb nfpm-microvm.yaml
	with_nfpm rpm nfpm-microvm.yaml
	archive -C "$staged_microvm/.." "${staged_microvm##*/}" | gzip -n -3 >"$out/paddock-microvm-$VERSION-linux-$ARCH.tar.gz"
}

# client OS ARCH: the command line alone, for a system that runs no server.
client() {
	local dir=$work/$1-$2/paddock-$VERSION file=$out/paddock-$VERSION-$1-$2 linked
	mkdir -p "$dir"
	quiet "the client for $1 on $2" env -C "$ROOT" CGO_ENABLED=0 GOOS="$1" GOARCH="$2" \
		go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$VERSION" -o "$dir/" ./cmd/paddock
	cp "$ROOT/LICENSE" "$dir/"
	linked=$(TARGET_OS=$1 ARCH=$2 modules "$ROOT" ./cmd/paddock)
	{
		echo "Paddock's client contains the following software."
		licences "$linked"
	} >"$dir/THIRD_PARTY_NOTICES"
	cat >"$dir/README.txt" <<-EOF
		Paddock $VERSION: the client for $1 on $2

		This program is cross-compiled and untested on this system, and has no publisher's signature.
		Put it on your PATH, and connect it to a Paddock server on Linux:

		    paddock login https://HOST:8089

		See docs/guides/client.md in Paddock's source.
	EOF
	chmod -R u=rwX,go=rX "$dir"
	if [ "$1" = windows ]; then
		touch -d "@$SOURCE_DATE_EPOCH" "$dir"/*
		(cd "$dir/.." && find "${dir##*/}" -type f | LC_ALL=C sort | TZ=UTC zip -q -X -@ "$file.zip")
	else
		archive -C "$dir/.." "${dir##*/}" | gzip -n >"$file.tar.gz"
	fi
}
make_clients() {
	client darwin arm64
	client darwin amd64
	client windows amd64
}

make_python() {
	"$ROOT/scripts/python-wheel.sh" "$out" "$VERSION"
	rm -f "$dist"/paddock_sandbox-*.whl
}

# make_sbom reads the modules from the programs, and the console's packages from their lock file.
make_sbom() {
	cp -al "$staged" "$work/sbom"
	[ "${CONSOLE:-}" = off ] || cp "$ROOT/web/package-lock.json" "$work/sbom/"
	# Syft finds no version for the patched gVisor.
	(cd "$ROOT/tools" && cp --parents runsc/go.mod runsc/old/*/go.mod "$work/sbom/")
	if has_microvm; then # scanners need the release to look up a Debian package
		mkdir -p "$work"/sbom/{etc,var/lib/dpkg}
		cat "$staged_microvm"/bin/*/packages >"$work/sbom/var/lib/dpkg/status"
		printf 'ID=debian\nVERSION_ID=%s\n' "$DEBIAN_VERSION" >"$work/sbom/etc/os-release"
	fi
	SYFT_CHECK_FOR_APP_UPDATE=false SYFT_GOLANG_USE_PACKAGES_LIB=false \
		syft scan --quiet "dir:$work/sbom" --source-name paddock --source-version "$VERSION" \
		--output "spdx-json=$out/paddock-$VERSION-linux-$ARCH.spdx.json"
}

make_chart() {
	cp -r "$ROOT/deploy/helm" "$work/"
	sed -i -e '/^#/d' -e "s/^version: .*/version: $VERSION/" -e "s/^appVersion: .*/appVersion: $VERSION/" "$work/helm/paddock/Chart.yaml"
	(cd "$work/helm" && find paddock -type f | LC_ALL=C sort | archive --mode=644 --files-from=-) | gzip -n >"$out/paddock-$VERSION.tgz"
}

# on_target COMMAND...: runs a command that executes programs of the image's architecture.
on_target() { if [ "$ARCH" = "$native" ]; then "$@"; else "$ROOT/scripts/emulate-arm64.sh" "$@"; fi; }

# base_layer FILE: Debian without apt, with the programs that the roles run.
base_layer() {
	on_target mmdebstrap --quiet --mode=root --format=tar --architectures="$ARCH" --skip=check/qemu --variant=essential --include="$base_packages" \
		--dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
		--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
		--customize-hook='rm -f "$1/etc/resolv.conf" "$1/etc/hostname" "$1/etc/apt/sources.list"' bookworm - | gzip -n >"$work/base"
	mv "$work/base" "$1"
}

# starter_layer FILE: the starter base as an OCI layout, where `paddock up --container` looks for it.
starter_layer() {
	on_target "$ROOT/scripts/starter-image.sh" "$ARCH" "$work/starter/usr/share/paddock/base"
	chmod -R u=rwX,go=rX "$work/starter"
	archive -C "$work/starter" usr | gzip -n -1 >"$work/starter.gz"
	mv "$work/starter.gz" "$1"
}

# blob TYPE FILE: copies the file into the image, and prints the fields of its descriptor.
blob() {
	local sum
	sum=$(digest <"$2")
	cp "$2" "$work/image/blobs/sha256/$sum"
	printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' "$1" "$sum" "$(stat -c %s "$2")"
}

# make_image writes an OCI layout, with the manifest.json that `docker load` reads.
make_image() {
	base_packages=ca-certificates,nftables,iproute2,e2fsprogs,kmod
	local base starter image=$work/image name=$image_name:$VERSION
	base=$ROOT/.cache/image-base-$ARCH-$(digest <<<"$base_packages" | cut -c1-12).tar.gz
	starter=$ROOT/.cache/image-starter-$ARCH-$(cd "$ROOT" && cat scripts/starter-image.sh internal/templates/starter/{starter.go,context.go,files/Dockerfile,files/*.sh} | digest | cut -c1-12).tar.gz
	mkdir -p "$ROOT/.cache" "$image/blobs/sha256"
	# Layers older than a week are rebuilt, for Debian's fixes.
	[ -n "$(find "$base" -mtime -7 2>/dev/null)" ] || base_layer "$base"
	[ -n "$(find "$starter" -mtime -7 2>/dev/null)" ] || starter_layer "$starter"
	lay_out "$staged" "$work/layer/usr"
	! has_microvm || cp -al "$staged_microvm"/bin/* "$work/layer/usr/lib/paddock/"
	archive -C "$work/layer" usr | gzip -n -3 >"$work/top"
	cat >"$work/config" <<-EOF
		{"architecture":"$ARCH","os":"linux","created":"$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
		"config":{"Entrypoint":["/usr/bin/paddock"],"Cmd":["up"],"Env":["PATH=/usr/sbin:/usr/bin:/sbin:/bin"],
		"Labels":{"org.opencontainers.image.title":"paddock","org.opencontainers.image.version":"$VERSION"}},
		"rootfs":{"type":"layers","diff_ids":["sha256:$(gzip -dc "$base" | digest)","sha256:$(gzip -dc "$starter" | digest)","sha256:$(gzip -dc "$work/top" | digest)"]}}
	EOF
	cat >"$work/manifest" <<-EOF
		{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json","config":{$(blob config.v1+json "$work/config")},
		"layers":[{$(blob layer.v1.tar+gzip "$base")},{$(blob layer.v1.tar+gzip "$starter")},{$(blob layer.v1.tar+gzip "$work/top")}]}
	EOF
	cat >"$image/index.json" <<-EOF
		{"schemaVersion":2,"manifests":[{$(blob manifest.v1+json "$work/manifest"),"platform":{"architecture":"$ARCH","os":"linux"},
		"annotations":{"io.containerd.image.name":"$name","org.opencontainers.image.ref.name":"$VERSION"}}]}
	EOF
	cat >"$image/manifest.json" <<-EOF
		[{"Config":"blobs/sha256/$(digest <"$work/config")","RepoTags":["$name"],
		"Layers":["blobs/sha256/$(digest <"$base")","blobs/sha256/$(digest <"$starter")","blobs/sha256/$(digest <"$work/top")"]}]
	EOF
	echo '{"imageLayoutVersion":"1.0.0"}' >"$image/oci-layout"
	archive -C "$image" -f "$out/paddock-$VERSION-image-$ARCH.tar" blobs index.json manifest.json oci-layout
}

if [[ ${kinds[*]} =~ deb|rpm|tar|image|sbom ]]; then
	stage "$staged"
	[[ -f $console/index.html || ${BIN:-} || ${CONSOLE:-} = off ]] || die "the web console was not built: set CONSOLE=off to package Paddock without it"
fi
if has_microvm && [[ ${kinds[*]} =~ microvm|image|sbom ]]; then stage_microvm "$staged_microvm"; fi
for kind in "${kinds[@]}"; do
	began=$SECONDS
	"make_$kind" >"$work/log" # not through quiet, which would turn errexit off
	say "$kind ($((SECONDS - began)) s)"
done

# Files of other versions would make patterns such as dist/paddock_*.deb ambiguous.
for name in paddock paddock-microvm; do
	find "$dist" -maxdepth 1 -type f -name "${name}[-_][0-9]*" ! -name "${name}[-_]${VERSION}[-_.]*" -delete
done
mv -f "$out"/* "$dist/"
(cd "$dist" && shopt -s nullglob && sha256sum paddock{,-microvm,_sandbox}[-_][0-9]* >SHA256SUMS)
say "wrote Paddock $VERSION to $dist"
