#!/usr/bin/env bash
# Installs what building, testing and the demo need and this machine lacks.
# It names each package first, removes none, and enables or starts no service.
# Everything that the tests need is downloaded here, because they have no network.
# It can be run again at any time; when all is there it takes a moment.
# usage: setup.sh LEVEL [--dry-run]; the flag only checks the level's name
#   run: what `make build` provides, which is enough for `make demo`, `make up` and `make test`
#   core: for `make test-core`; test: for `make test-integration`; bench, check, docs: for the targets with those names
#   bench-offline: bench, with all that the benchmarks would otherwise download when they first run
#   old-runtime: the gVisors of earlier releases, as bin/runsc-0.*
#   release: the newest release; releases: all of them, and old-runtime; mysql: MySQL 8; builds: the image with build tools
#   kernels: the packages of the code interpreter with R and Java
#   compilers: the packages of `base --with build`, and sources for it to compile
#   python: Python 3.11, with wheels of what sdk/python needs
#   microvm: run, with QEMU 10 and a kernel; chart: only Helm and OpenTofu
#   ui: run, with Chromium and what else the console's tests need
#   real: run, with the agents, projects and packages of test/real
#   team: the image and the project of test/team
#   harnesses: run, with the Python packages and the image of test/harnesses
#   docker-clients: run and docker, with Docker's Python library; docker-harnesses: also the packages and images of test/dockerharnesses
#   everyday: run, with the image of test/everyday
#   downloads: run, with the package managers of test/downloads
#   linux: run, with runc and the image of test/linux
#   desktop: ui, with the desktop starter's packages and E2B's desktop SDKs
#   forge: run, with Gitea and Squid; llama: llama.cpp and a small model
#   kubernetes: chart, with the programs of Kubernetes and containerd
#   package: run, with nfpm and buildah; deploy: test, package, docker and chart, with Kubernetes
#   docker: Debian 13's Docker, and stand-ins for the Dockerfile's base images; arm64: an emulated arm64 machine
. "$(dirname "$0")/lib.sh"
. "$ROOT/scripts/programs.sh"
level=${1:-run}
levels='run|core|old-runtime|microvm|ui|real|team|harnesses|everyday|downloads|linux|desktop|forge|llama|test|release|releases|mysql|builds|kernels|compilers|python|bench|bench-offline|check|docs|chart|kubernetes|package|docker|docker-clients|docker-harnesses|arm64|deploy'
[[ $level =~ ^($levels)$ && ${2:---dry-run} = --dry-run ]] || die "usage: setup.sh $levels [--dry-run]"
[ $# -lt 2 ] || exit 0
case $level in
old-runtime) provide_old_runtimes; exit ;;
release) provide_runtime 0.6; exec "$ROOT/scripts/released.sh" ;;
releases) provide_old_runtimes; exec "$ROOT/scripts/released.sh" all ;;
mysql) from_conda mysql mysql-server=8.4.2 mysql-client=8.4.2; exit ;;
builds) quiet "image with build tools" "$ROOT/scripts/tools-image.sh"; exit ;;
kernels) provide_python; quiet "kernels for R and Java" "$ROOT/scripts/debian-mirror.sh" kernels; exit ;;
compilers)
	provide_node
	provide_python
	quiet "compilers of the starter templates" "$ROOT/scripts/debian-mirror.sh" compilers
	quiet "packages with native code" "$ROOT/scripts/native-packages.sh"
	exit
	;;
python) provide_oldest_python; exit ;;
team) provide_python; quiet "base image" "$ROOT/scripts/image.sh"; quiet "published project" "$ROOT/scripts/small-project.sh"; exit ;;
run | microvm) programs=$level level=run ;;
test | bench) programs=test ;;
core) programs=core ;;
check) programs=run ;;
docs) provide_site_generator; exit ;;
chart) provide_chart_tools; exit ;;
kubernetes) provide_chart_tools; provide_kubernetes; exit ;;
package) programs=run ;;
docker) quiet "Docker" "$ROOT/scripts/docker-engine.sh"; from_conda image-node nodejs=$NODE_VERSION; exit ;;
arm64)
	install_missing qemu-system-aarch64=qemu-system-arm umoci=umoci
	provide_busybox
	quiet "kernel for arm64" "$ROOT/scripts/arm64-kernel.sh"
	exit
	;;
ui)
	"$0" run
	provide_browser
	provide_node
	modules test/oidc oidc
	quiet "base image" "$ROOT/scripts/image.sh"
	exit
	;;
real)
	"$0" run
	provide_node
	provide_python
	quiet "Go modules" go -C "$ROOT" mod download
	quiet "packages of the starter templates" "$ROOT/scripts/debian-mirror.sh"
	quiet "known agents" "$ROOT/scripts/agents.sh"
	quiet "published projects" "$ROOT/scripts/real-projects.sh"
	quiet "tools for setups" "$ROOT/scripts/setup-tools.sh"
	exit
	;;
harnesses)
	"$0" run
	provide_harnesses
	provide_docker_harnesses swe-bench
	quiet "Go modules" go -C "$ROOT" mod download
	quiet "packages of the starter templates" "$ROOT/scripts/debian-mirror.sh"
	quiet "image of the harnesses' tasks" "$ROOT/scripts/harness-image.sh"
	for service in redis-server postgresql; do quiet "image with $service" "$ROOT/scripts/image.sh" $service; done
	provide_sdk_packages
	provide_python_checks
	"$0" docker
	exit
	;;
docker-clients)
	"$0" run
	"$0" docker
	provide_busybox
	provide_docker_py
	quiet "Go modules" go -C "$ROOT" mod download
	exit
	;;
docker-harnesses)
	"$0" docker-clients
	provide_docker_harnesses swe-bench swe-rex openhands autogen multi-swe-bench smolagents
	harness_environment "$ROOT/test/dockerharnesses/pins/terminal-bench.txt" --no-compile # It imports few of its many packages.
	harness_environment "$ROOT/test/harnesses/pins/common.txt" --no-compile # Harbor and Inspect
	quiet "stand-in for Python's images" "$ROOT/scripts/python-image.sh"
	exit
	;;
everyday)
	"$0" run
	provide_system_pip # the test copies it into its image
	provide_node
	quiet "Go modules" go -C "$ROOT" mod download
	quiet "image with everyday tools" "$ROOT/scripts/everyday-image.sh"
	exit
	;;
downloads)
	"$0" run
	from_conda package-managers "python=$(python_version)" pip uv nodejs=$NODE_VERSION rust huggingface_hub openjdk
	from_conda bun bun # It needs other libraries than Node does.
	quiet "Go modules" go -C "$ROOT" mod download
	quiet "image of the harnesses' tasks" "$ROOT/scripts/harness-image.sh"
	exit
	;;
linux)
	"$0" run
	install_missing runc=runc
	quiet "Go modules" go -C "$ROOT" mod download
	quiet "image with CPython's tests" "$ROOT/scripts/linux-image.sh"
	exit
	;;
desktop)
	"$0" ui
	quiet "Go modules" go -C "$ROOT" mod download
	provide_desktop
	exit
	;;
forge)
	"$0" run
	from_conda gitea gitea=1.25.5
	provide_squid
	quiet "Go modules" go -C "$ROOT" mod download
	exit
	;;
llama)
	provide_llama
	quiet "Go modules" go -C "$ROOT" mod download
	exit
	;;
bench-offline)
	for level in bench real forge; do "$0" $level; done
	quiet "images of bench/rootfs" "$ROOT/scripts/bench-images.sh"
	quiet "images of bench/templates" "$ROOT/scripts/bench-images.sh" catalog
	quiet "image of bench/sandbox" "$ROOT/scripts/work-image.sh"
	quiet "Go modules of bench/kube" go -C "$ROOT/bench/kube" mod download
	exit
	;;
deploy)
	"$0" test
	"$0" package
	"$0" docker
	provide_chart_tools
	quiet "systemd image" "$ROOT/scripts/systemd-image.sh"
	quiet "image of MariaDB and Redis" "$ROOT/scripts/image.sh" mariadb-server,redis-server
	provide_kubernetes
	exit
	;;
esac

check_machine
provide_programs $programs
[ $programs != test ] || provide_new_e2fsck

# An image takes one core for up to a minute, so the images are built while the steps below run.
images() {
	quiet "E2B image" "$ROOT/scripts/e2b-image.sh"
	[ "$level" != bench ] || quiet "image with redis-server" "$ROOT/scripts/image.sh" redis-server
	[ "$level" != bench ] || quiet "image with build tools" "$ROOT/scripts/tools-image.sh"
	[ "$level" != test ] || quiet "base image" "$ROOT/scripts/image.sh"
}
[[ $programs != core && $programs != test ]] || in_background images

[[ $programs != microvm && $programs != test ]] || provide_microvm

# tool MODULE-DIR PACKAGE NAME: built once for each pin.
tool() {
	local dir=$1 pkg=$2 out=$3 stamp
	stamp=$(cat "$ROOT/$dir/go.mod" "$ROOT/$dir/go.sum" | sha256sum | cut -c1-16)-$(go env GOVERSION)
	[ -x "$out" ] && [ "$(cat "$out.stamp" 2>/dev/null)" = "$stamp" ] && return
	mkdir -p "$(dirname "$out")"
	quiet "tool $(basename "$out")" env -C "$ROOT/$dir" CGO_ENABLED=0 GOFLAGS="$COMPILE_FLAGS -mod=readonly" go build -ldflags '-s -w' -o "$out" "$pkg"
	echo "$stamp" >"$out.stamp"
}

# stock_gvisor DIR: builds the unmodified runsc, with the sidecar programs that a sandbox uses.
stock_gvisor() {
	local source pair
	tool tools/runsc gvisor.dev/gvisor/runsc "$1/runsc"
	tool tools/runsc gvisor.dev/gvisor/runsc/cmd/sentry "$1/gvisor-bin/gvisor_sentry"
	source=$(go -C "$ROOT/tools/runsc" list -m -f '{{.Dir}}' gvisor.dev/gvisor)
	for pair in prewarmer=gvisor-sentry-prewarmer procumounter=gvisor-proc-umounter fdparking=runsc-fd-parking; do
		gcc -O2 -static -nostdlib -ffreestanding -fno-stack-protector -o "$1/gvisor-bin/${pair#*=}" "$source/runsc/${pair%=*}"/*.c
	done
}

[[ $programs != test && $level != check ]] || provide_node
if [ "$level" = check ]; then # the checks cannot do without the console
	"$ROOT/scripts/console.sh" modules
else
	provide_console_modules
fi

[[ $level != package && $level != check ]] || provide_release_tools
if [ "$level" = package ]; then # package.sh builds its own gVisor, with the version stamped in
	tool tools/nfpm github.com/goreleaser/nfpm/v2/cmd/nfpm "$TOOLS/bin/nfpm"
	install_missing zip=zip unzip=unzip depmod=kmod xz=xz-utils runc=runc
	provide_buildah
	provide_sdk_packages
	exit
fi

provide_runtime
[[ $programs != core && $programs != test ]] || tool tools github.com/versity/versitygw/cmd/versitygw "$TOOLS/bin/versitygw"

if [ "$level" = bench ]; then # the peers of bench/sandbox
	gvisor_go stock_gvisor "$TOOLS/peers"
	provide_containerd
	ln -sf ../debian/containerd/usr/bin/{containerd,containerd-shim-runc-v2,ctr} "$TOOLS/peers/"
fi

[ "$level" != bench ] || provide_squid # for bench/egress
[ "$level" != bench ] || provide_mitmproxy # for bench/egress
[ "$level" != bench ] || quiet "image of the harnesses' tasks" "$ROOT/scripts/harness-image.sh" # for bench/egress
[ "$level" != bench ] || provide_desktop # for bench/e2b
[ "$level" != bench ] || harness_environment "$ROOT/test/harnesses/pins/common.txt" --no-compile # Harbor, for bench/e2b
[ "$level" != bench ] || quiet "images and packages of the Harbor job" "$ROOT/scripts/job-packages.sh" # for bench/e2b
[ "$level" != bench ] || "$0" docker-clients # for bench/docker and bench/e2b
[ "$level" != bench ] || provide_docker_harnesses swe-bench # for bench/docker
[ $programs != test ] || modules test/e2b e2b
[ "$level" = run ] || provide_python_sdk
[ $programs != test ] || provide_cube_sdk
[ "$level" = run ] || provide_sdk_packages
[[ $level != core && $level != test ]] || provide_docker_py
[[ $level != test && $level != check ]] || python_packages examples/openapi/requirements.txt openapi-python openapi-python-client
[ "$level" != test ] || provide_provider_sdks
[ "$level" != test ] || provide_chart_tools
[[ $level != test && $level != bench ]] || provide_traefik
[ $programs != test ] || modules test/control control
[ $programs != test ] || modules test/mcp mcp
[ "$level" = run ] || quiet "Go modules" go -C "$ROOT" mod download
[[ $level != test && $level != bench ]] || quiet "packages of the starter templates" "$ROOT/scripts/debian-mirror.sh"
[ "$level" != test ] || quiet "known agents" "$ROOT/scripts/agents.sh"
if [ "$level" = check ]; then
	provide_python_checks
	provide_site_generator
	provide_promtool
	tool tools github.com/golangci/golangci-lint/v2/cmd/golangci-lint "$TOOLS/bin/golangci-lint"
	gvisor_go tool tools golang.org/x/vuln/cmd/govulncheck "$TOOLS/bin/govulncheck" # it cannot parse a newer Go than its own
	tool tools mvdan.cc/gofumpt "$TOOLS/bin/gofumpt"
	tool tools google.golang.org/protobuf/cmd/protoc-gen-go "$TOOLS/bin/protoc-gen-go"
	tool tools google.golang.org/grpc/cmd/protoc-gen-go-grpc "$TOOLS/bin/protoc-gen-go-grpc"
	tool tools connectrpc.com/connect/cmd/protoc-gen-connect-go "$TOOLS/bin/protoc-gen-connect-go"
	if ! [ -x "$TOOLS/node_modules/.bin/buf" ]; then
		mkdir -p "$TOOLS"
		cp "$ROOT/tools/package.json" "$ROOT/tools/package-lock.json" "$TOOLS/"
		quiet "tool buf" npm ci --prefix "$(realpath "$TOOLS")" --no-audit --no-fund
	fi
fi
finish_background
