#!/usr/bin/env bash
# Builds the starter base as an OCI layout, from the Dockerfile and the packages of `paddock tpl starter base`.
# It uses buildah, because gVisor cannot run the programs of another architecture.
# usage: starter-image.sh ARCH DIR
. "$(dirname "$0")/lib.sh"
[ $# = 2 ] || die "usage: starter-image.sh ARCH DIR"
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
mkdir -p "$work/context" "$2"
CGO_ENABLED=0 go -C "$ROOT" run -trimpath ./internal/templates/starter/writecontext "$1" | tar -x --ignore-zeros -C "$work/context"
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >"$work/policy.json" # nothing is pulled

# The packages' scripts get no network.
in_store() {
	HOME=$work TMPDIR=$work unshare --mount --net buildah --root "$work/root" --runroot "$work/run" --storage-driver vfs --cgroup-manager cgroupfs \
		"$1" --signature-policy "$work/policy.json" "${@:2}"
}
# The default limits of Debian 13's buildah are so high that they need CAP_SYS_RESOURCE.
quiet "starter base for $1" in_store build --isolation oci --runtime runc --network host --http-proxy=false --platform "linux/$1" --squash --identity-label=false \
	--ulimit nofile=4096 --ulimit nproc=4096 --file "$ROOT/internal/templates/starter/files/Dockerfile" --target base --tag base "$work/context"
in_store push --quiet base "oci:$2"
