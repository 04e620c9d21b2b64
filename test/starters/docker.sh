#!/bin/bash
# Runs in a sandbox of the docker starter: each argument names a step. outside.example has a
# registry with BusyBox, and answers /hello.
set -Eeuo pipefail
trap 'echo "line $LINENO failed: $BASH_COMMAND" >&2' ERR
image=outside.example/busybox app=outside.example/app
mkdir -p ~/app && cd ~/app

# prints TEXT COMMAND...
prints() {
	local got
	got=$("${@:2}")
	[ "$got" = "$1" ] || { echo "${*:2} printed: $got" >&2 && false; }
}

# fails PATTERN COMMAND...
fails() {
	local got
	if got=$("${@:2}" 2>&1) || ! [[ $got =~ $1 ]]; then echo "${*:2} printed: $got" >&2 && false; fi
}

get() { curl -fsS --retry 100 --retry-delay 1 --retry-all-errors --max-time 60 "$1"; }

pull() {
	echo '{"insecure-registries": ["outside.example", "203.0.113.2"]}' | sudo tee /etc/docker/daemon.json
	sudo pkill -HUP -x dockerd
	until [[ $(docker info) = *outside.example* ]]; do sleep 1; done
	docker pull "$image"
}

build() {
	cat >Dockerfile <<-END
		FROM $image
		RUN busybox --install -s /bin && mkdir -p /www/dir && touch /www/gone /www/dir/old && wget -O /www/index.html outside.example/hello
		RUN rm -r /www/gone /www/dir && mkdir /www/dir && touch /www/dir/new
		CMD ["httpd", "-f", "-h", "/www"]
	END
	docker build --tag "$app" .
}

# What a layer deleted stays deleted.
layers() {
	prints overlay2 docker info --format '{{.Driver}}'
	prints '/www /www/dir /www/dir/new /www/index.html' docker run --rm "$app" sh -c 'find /www | sort | xargs'
}

# Unpacks the layers again, as a pull does.
reload() {
	docker save --output /tmp/app.tar "$app"
	docker rmi "$app"
	docker builder prune --all --force
	docker load --input /tmp/app.tar
}

up() {
	cat >compose.yaml <<-END
		services:
		  web: {image: $app, init: true, restart: always, ports: ["8080:80"]}
		  client: {image: $app, init: true, restart: always, user: "1000", command: sleep 100000, volumes: [".:/src"]}
	END
	docker compose up --detach
}

down() { docker compose down; }

services() {
	prints hello get 127.0.0.1:8080
	prints hello docker compose exec -T client wget -qO- web
	prints hello docker compose exec -T client wget -qO- outside.example/hello
}

egress() {
	prints hello docker run --rm "$app" wget -qO- outside.example/hello
	prints 4194304 docker run --rm "$app" sh -c 'wget -qO- outside.example/large >/tmp/f && wget -qO- --post-file /tmp/f outside.example/count'
}

serve_on_host() { docker run --detach --network host "$app" httpd -f -h /www -p 8081; }
served_on_host() { prints hello get 127.0.0.1:8081; }

# Sends an echo request from a raw socket, and prints the ICMP type of the answer.
raw_ping() {
	sudo python3 -c '
import socket
s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
s.settimeout(120)
s.sendto(bytes.fromhex("0800f7ff00000000"), ("203.0.113.2", 0))
print(s.recv(1500)[20])'
}

raw_allowed() { prints 0 raw_ping; }

denied() {
	fails 'not allowed by the network policy' docker pull 203.0.113.2/busybox
	fails 403 docker run --rm "$app" wget -qO- 203.0.113.2/hello
	fails 403 docker run --rm --privileged --network host "$app" wget -qO- 203.0.113.2/hello
	fails 403 docker compose exec -T client wget -qO- 203.0.113.2/hello
	fails 'bad address' docker compose exec -T client wget -qO- outside.example/hello
	prints 3 raw_ping # unreachable
}

# With a Linux kernel, Docker uses its defaults and enforces limits.
stock() {
	[[ $(sudo iptables --version) = *nf_tables* ]]
	prints 33554432 docker run --rm --memory 32m --cpus 0.5 "$app" cat /sys/fs/cgroup/memory.max
}

remember() { docker compose exec -T client sh -c 'echo kept >/dev/shm/note'; }
remembered() { prints kept docker compose exec -T client cat /dev/shm/note; }

# Under gVisor, Ethernet frames cannot be sent at all.
no_frames() {
	fails 'Invalid argument|not supported' sudo python3 -c '
import socket
socket.socket(socket.AF_PACKET, socket.SOCK_RAW).sendto(bytes(60), ("lo", 0x800))'
}

for step; do "$step"; done
