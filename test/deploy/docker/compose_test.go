package docker

import (
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// standIns makes the Dockerfile's base images, because the tests reach no registry:
//   - debian:13-slim is a minimal Debian 13.
//   - node:26-trixie-slim is the starter base, which is Debian 13, with conda-forge's Node and npm in /opt/node.
//   - golang:1.27 has only this machine's Go.
const standIns = `stand_in() {
	docker import - imported >/dev/null
	docker build --quiet --tag "$1" - <<-EOF
		FROM imported
		ENV PATH=/opt/node/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin GOPROXY=off npm_config_offline=true
		RUN rm -f /etc/apt/sources.list.d/* && echo 'deb http://outside.example/runtime trixie main' >/etc/apt/sources.list
		RUN echo 'Acquire::Languages "none";' >/etc/apt/apt.conf.d/languages
	EOF
}
stand_in debian:13-slim <debian.tar
stand_in node:26-trixie-slim <node.tar
docker import go.tar golang:1.27`

// fillCaches lays this machine's caches over those of the Dockerfile, in place of downloads.
const fillCaches = `for pair in go=/root/go/pkg build=/root/.cache/go-build npm=/root/.npm; do
	name=${pair%=*} target=${pair#*=}
	docker build --quiet - <<<$'FROM debian:13-slim\n'"RUN --mount=type=cache,target=$target touch $target/cache-$name"
	mkdir -p overlays/$name/{upper,work}
	mount -t overlay -o lowerdir=/shared/$name,upperdir=overlays/$name/upper,workdir=overlays/$name/work cache \
		"$(dirname /var/lib/docker/overlay2/*/diff/cache-$name)"
done`

func TestComposeFromAClone(t *testing.T) {
	root, downloads := newRoot(t), service.Downloaded(t, "docker-engine.sh")
	outside(t, `cd `+repository+` && mkdir "$ROOT/root/clone"
		git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$ROOT/root/clone"
		mkdir -p "$ROOT"/shared/{go,build,npm}
		ln -s "$(dirname "$(go env GOMODCACHE)")" "$ROOT/shared/go.source"
		ln -s "$(go env GOCACHE)" "$ROOT/shared/build.source"
		ln -s "$DOWNLOADS/npm" "$ROOT/shared/npm.source"
		tar -cf "$ROOT/root/go.tar" --transform 's,^\.,usr/local/go,S' -C "${MACHINE_GOROOT:-$(go env GOROOT)}/" .

		cd "$ROOT/root" && cp "$DOWNLOADS/debian.tar" . && mkdir oci && tar -xf dist/*.tar -C oci
		tar -xf "oci/$(jq -r '.[0].Layers[1]' oci/manifest.json)" -C oci
		gzip -dc "$(ls -S oci/usr/share/paddock/base/blobs/sha256/* | head -n 1)" >node.tar
		tar -rf node.tar --transform 's,^\.,opt/node,S' -C "$NODE/" .
		rm -r oci dist`, "ROOT="+root, "DOWNLOADS="+downloads, "NODE="+service.Tool("image-node"))
	e := startEngine(t, root)
	mux := http.NewServeMux()
	mux.Handle("/runtime/", http.StripPrefix("/runtime", http.FileServer(http.Dir(downloads+"/mirror"))))
	mux.Handle("/starter/", http.StripPrefix("/starter", http.FileServer(http.Dir(service.Downloaded(t, "debian-mirror.sh")))))
	e.serveOutside(mux)
	e.sh(standIns)
	e.sh(fillCaches)
	t.Log(e.sh("docker version --format 'Docker {{.Server.Version}}'; docker compose version; docker buildx version"))

	const container = "paddock-paddock-1"
	e.sh(`printf '%s\n' DEBIAN_MIRROR=http://outside.example/starter DEBIAN_SECURITY_MIRROR=none PADDOCK_E2B_PORT=3001 >clone/.env`)
	e.expect("cd clone\n"+e.guide("From a clone"), "42")
	e.logIn(container)
	e.checkFromOutside(container)
	e.checkEgress() // Compose's network has Docker's name server, on the container's loopback

	id := e.startWitness()
	for _, command := range []string{"docker compose restart", "docker compose down && docker compose up -d --wait"} {
		e.sh("cd clone\n" + command)
		e.awaitReady(container)
		e.checkWitness(id)
	}

	// Another version changes every program of the image.
	e.expect(`cd clone && echo 99.0.0 >VERSION
		docker compose up -d --wait --build >&2
		docker compose exec paddock paddock --version`, "99.0.0")
	e.awaitReady(container)
	e.checkWitness(id)
}
