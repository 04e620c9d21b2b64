#!/usr/bin/env bash
# Cases for Docker's CLI. DOCKER_HOST names the server; IMAGE, ENTRY and REGISTRY are from dockerapi_test.go.
# usage: cli.sh list | cli.sh CASE
# shellcheck disable=SC2016,SC2317,SC2329 # Commands are quoted for the container's shell, and cases are called by name.
set -u
failed=0

# expect STATUS PATTERN COMMAND... checks a command's exit status, and its output and errors together.
expect() {
	local want=$1 pattern=$2 out status
	shift 2
	out=$("$@" 2>&1)
	status=$?
	# shellcheck disable=SC2053 # It is a pattern.
	if [[ $status != "$want" || $out != $pattern ]]; then
		printf '%s\n  got %s: %.2000s\n  want %s: %s\n' "$*" "$status" "$out" "$want" "$pattern"
		failed=1
	fi
}

# eventually COMMAND... repeats a command until it succeeds.
eventually() {
	for _ in {1..600}; do
		"$@" >/dev/null 2>&1 && return
		sleep 0.1
	done
	expect 0 '*' "$@"
}

# A call that hangs fails its case.
docker() { timeout "${TEST_PATIENCE:-180}" docker "$@"; }

gone() { ! docker container inspect "$1"; }
state() { docker inspect -f '{{.State.Status}} {{.State.ExitCode}}' "$1"; }
logged() { docker logs "$1" | grep -q "$2"; }
sleeper() { docker run -d --name "$@" "$IMAGE" sleep 1000 >/dev/null; }

case_run() {
	expect 0 '*Paddock*' docker version
	expect 3 42 docker run --rm "$IMAGE" sh -c 'echo $((6 * 7)); exit 3'
	expect 0 out sh -c 'docker run --rm "$IMAGE" sh -c "echo out; echo err >&2" 2>/dev/null'
	expect 137 '' docker run --rm --init "$IMAGE" sh -c 'kill -9 $$'
	expect 127 '*executable file not found*' docker run --rm "$IMAGE" absent
	expect 126 '*permission denied*' docker run --rm "$IMAGE" /etc/passwd
	expect 125 '*nobody-here*' docker run --rm -u nobody-here "$IMAGE" true
	expect 0 '/new/dir 1234 2345' docker run --rm -w /new/dir --ulimit nofile=1234:2345 --platform "linux/$(uname -m)" "$IMAGE" sh -c 'echo $PWD $(ulimit -n) $(ulimit -Hn)'
	expect 0 'A HOME HOSTNAME PATH' sh -c 'docker run --rm -e A=1 "$IMAGE" env | cut -d= -f1 | sort | xargs'
}

case_options() {
	expect 1 '*Read-only file system' docker run --rm --read-only "$IMAGE" sh -c 'touch /tmp/a && touch /work/a'
	expect 1 '*not permitted' docker run --rm --cap-drop CHOWN --security-opt no-new-privileges "$IMAGE" chown ann /work
	expect 0 '*search example.test*' docker run --rm --dns-search example.test "$IMAGE" cat /etc/resolv.conf
	expect 0 '* 32768 *' docker run --rm --shm-size 32m "$IMAGE" df -k /dev/shm
	expect 0 /new docker run --rm --read-only -w /new "$IMAGE" pwd
	expect 0 'my_box my_box my_box' docker run --rm --hostname my_box "$IMAGE" sh -c 'echo $(uname -n) $HOSTNAME $(cat /etc/hostname)'
	expect 0 '192.0.2.1?peer' docker run --rm --add-host peer:192.0.2.1 "$IMAGE" grep peer /etc/hosts
	expect 1 '*No space*' docker run --rm --read-only --tmpfs /scratch:size=1m "$IMAGE" dd if=/dev/zero of=/scratch/a bs=1M count=2
	expect 126 '*denied*' docker run --rm --tmpfs /work "$IMAGE" sh -c 'cp /bin/busybox /work/true && /work/true'
	expect 0 '' docker run --rm --tmpfs /work:exec -u ann "$IMAGE" sh -c 'cp /bin/busybox /work/true && /work/true'
	expect 2 "*can't fork*" docker run --rm --pids-limit 20 "$IMAGE" sh -c 'for i in $(seq 60); do sleep 100 & done'
	expect 0 '' docker run --rm --pids-limit 20 "$IMAGE" sh -c 'for i in $(seq 15); do sleep 100 & done'
	sleeper quits --stop-signal USR1
	expect 0 quits docker stop quits
	expect 0 'exited 138' state quits
	docker rm quits >/dev/null
}

case_entrypoint() {
	expect 0 '*entry default yes ann /work' docker run --rm "$ENTRY"
	expect 0 'entry a b no root /tmp' docker run --rm -e FROM_IMAGE=no -u root -w /tmp "$ENTRY" a b
	expect 0 '' docker run --rm --entrypoint ls "$ENTRY" /work # The image's own command has not run beside it.
	expect 0 'plain' docker run --rm --entrypoint '' "$ENTRY" echo plain
	expect 0 'entry x yes ann /work' docker run --rm app x
	expect 125 '*the template or snapshot sets*' docker run --rm --memory 300m app
}

case_large_streams() {
	head -c 20000000 /dev/urandom >data
	expect 0 '' bash -o pipefail -c 'docker run --rm -i "$IMAGE" cat <data | (sleep 2; cmp - data)'
	sleeper big
	expect 0 '' bash -o pipefail -c 'docker exec -i big cat <data | (sleep 2; cmp - data)'
	expect 0 '' docker cp -q data big:/work/
	expect 0 '' docker cp -q big:/work/data copy
	expect 0 '' cmp data copy
	docker rm -f big >/dev/null
}

case_terminal() {
	cat >terminal.py <<-'PYTHON'
		import fcntl, os, pty, struct, sys, termios
		pid, fd = pty.fork()
		if pid == 0:
		    fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("4H", 33, 111, 0, 0))
		    os.execvp("docker", ["docker", *sys.argv[1:]])
		out = b""
		while b"# " not in out:
		    out += os.read(fd, 4096)
		os.write(fd, b"stty size; exit 7\n")
		while b"33 111" not in out:
		    out += os.read(fd, 4096)
		sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
	PYTHON
	expect 7 '' python3 terminal.py run --rm -it "$IMAGE"
	# A terminal with open input keeps a shell alive.
	docker run -dit --name shell "$IMAGE" >/dev/null
	expect 7 '' python3 terminal.py exec -it shell sh
	expect 0 'running 0' state shell
	docker rm -f shell >/dev/null
}

case_lifecycle() {
	local name=Sweb.eval_a-1 id
	id=$(docker create --name "$name" -l job=7 "$IMAGE" sh -c 'trap "echo bye >&2; exit 9" TERM; echo run >>/runs; echo "hi $(wc -l </runs)"; sleep 1000 & wait')
	expect 0 'created 0' state "${id:0:5}"
	expect 1 "*Conflict*$id*" docker create --name "$name" "$IMAGE"
	expect 1 '*is not running*' docker exec "$name" true
	expect 0 '' docker ps -q -f label=job=7
	expect 0 "$name" docker start "$name"
	eventually logged "$name" 'hi 1'
	expect 0 "$name running" docker ps --format '{{.Names}} {{.State}}' -f label=job=7
	expect 1 '*container is running*' docker rm "$name"
	expect 0 "$name" docker stop "$name"
	expect 0 9 docker wait "$name"
	expect 1 '*is not running*' docker kill "$name"
	expect 0 'bye' docker logs --tail 1 "$name"
	expect 0 '' docker cp -q "$name:/runs" runs
	expect 0 "$name" docker start "$name"
	eventually logged "$name" 'hi 2'
	expect 0 '20??-*Z hi 1?20??-*Z hi 2' sh -c "docker logs -t $name 2>/dev/null"
	expect 0 "$name" docker kill "$name"
	expect 0 'exited 137' state "$name"
	expect 0 "$name" docker rm "$name"
	expect 1 '*No such container*' docker rm "$name"
	expect 1 '*No such object*' docker inspect "$name"
}

case_stop() {
	docker run -d --name deaf "$IMAGE" sh -c 'trap "" TERM; echo ready; sleep 1000' >/dev/null
	eventually logged deaf ready
	docker exec deaf sh -c 'touch /began; sleep 1000' &
	eventually docker exec deaf test -e /began
	expect 0 deaf docker stop -t 1 deaf
	expect 0 'exited 137' state deaf
	wait $!
	expect 0 137 echo $?
	docker rm deaf >/dev/null
	# A client that does not read must not delay a kill.
	docker run --name stalled "$IMAGE" yes | (read -r _ && sleep 3 && docker kill stalled >killed; cat >/dev/null)
	expect 0 stalled cat killed
	docker rm stalled >/dev/null
	sleeper brief --rm
	expect 0 brief docker stop brief
	eventually gone brief
}

case_pause() {
	docker run -d --name count "$IMAGE" sh -c 'while :; do echo x; sleep 0.05; done' >/dev/null
	expect 0 count docker pause count
	expect 0 'paused 0' state count
	expect 1 '*is paused*' docker exec count true
	sleep 0.5
	local before
	before=$(docker logs count)
	sleep 0.5
	expect 0 "$before" docker logs count
	expect 0 count docker unpause count
	eventually sh -c "[ \$(docker logs count | wc -c) -gt $((${#before} + 1)) ]"
	expect 1 '*is not paused*' docker unpause count
	docker pause count >/dev/null
	expect 0 count docker rm -f count
}

case_exec() {
	sleeper box -e A=1 -w /tmp
	expect 4 '1 2 /tmp root' docker exec -e B=2 box sh -c 'echo $A $B $PWD $(id -un); exit 4'
	expect 0 '/work ann' docker exec -u ann -w /work box sh -c 'echo $PWD $(id -un)'
	expect 127 '*executable file not found*' docker exec box absent
	expect 126 '*/nowhere*' docker exec -w /nowhere box true
	expect 143 '' docker exec box sh -c 'kill $$'
	expect 0 '' docker exec -d box sh -c 'sleep 0.2; touch /detached'
	eventually docker exec box test -e /detached
	expect 0 'first' docker exec box sh -c 'sleep 1000 & echo first'
	docker rm -f box >/dev/null
}

case_copy() {
	mkdir -p tree/sub
	echo one >tree/sub/file
	chmod 751 tree/sub/file
	ln tree/sub/file tree/twin
	ln -s sub/file tree/link
	docker create --name files "$IMAGE" sh -c 'cat /work/tree/link /work/renamed; stat -c %a /work/tree/twin' >/dev/null
	expect 0 '' docker cp -q tree files:/work
	expect 0 '' docker cp -q tree/sub/file files:/work/renamed
	expect 0 $'one\none\n751' docker start -a files
	expect 0 '' docker cp -q files:/work/tree back
	expect 0 '' diff -r --no-dereference tree back
	expect 0 '' docker cp -q files:/work/tree/. contents
	expect 0 '' diff -r --no-dereference tree contents
	expect 0 '' bash -o pipefail -c 'docker cp files:/ - | tar t >/dev/null'
	expect 0 'sub/ sub/file' sh -c 'docker cp files:/work/tree/sub/ - | tar t | xargs'
	expect 0 './ ./file' sh -c 'docker cp files:/work/tree/sub/. - | tar t | xargs'
	expect 0 one sh -c 'docker cp -L files:/work/tree/link - | tar xO'
	expect 1 '*Could not find the file /absent*' docker cp files:/absent .
	expect 1 '*' docker cp tree files:/absent/below/
	expect 1 '*cannot replace each other*' sh -c 'touch work; tar c work | docker cp - files:/'
	mkdir odd && mkfifo odd/pipe && ln -s /tmp odd/away && echo two >two
	expect 0 '' sh -c 'tar c odd | docker cp - files:/work'
	expect 0 '' sh -c 'tar cJP --transform s,^,/odd/away/, two | docker cp - files:/work'
	expect 0 two sh -c 'docker cp files:/tmp/two - | tar xO'
	expect 1 '*escapes*' sh -c 'tar cP --transform s,^,../, two | docker cp - files:/work'
	sleeper deep
	docker exec deep sh -c 'mkdir -p /out/$(printf "d/%.0s" $(seq 600))'
	expect 1 '*' docker cp deep:/out out
	expect 0 '' docker exec deep true
	docker rm -f deep >/dev/null
	docker rm files >/dev/null
}

case_ports() {
	docker run -d --name web -p 8000 "$IMAGE" sh -c 'echo page >/work/index.html; httpd -f -p 8000 -h /work' >/dev/null
	local address fetch='import sys, urllib.request; print(urllib.request.urlopen("http://" + sys.argv[1]).read().decode())'
	address=$(docker port web 8000)
	expect 0 '127.0.0.1:*' echo "$address"
	eventually python3 -c "$fetch" "$address"
	expect 0 page python3 -c "$fetch" "$address"
	expect 125 '*address already in use*' docker run --rm -p "$address:80" "$IMAGE" true
	docker stop web >/dev/null
	expect 1 '*refused*' python3 -c "$fetch" "$address"
	docker rm web >/dev/null
}

case_whole_log() {
	docker run -d --name loud "$IMAGE" seq 3000000 >/dev/null
	expect 0 0 docker wait loud
	docker logs loud >log
	expect 0 '' cmp log <(seq 3000000)
	docker rm loud >/dev/null
}

case_images() {
	expect 1 '*does not exist*' docker pull "$REGISTRY/absent:1"
	expect 0 '*Digest: sha256:*' docker pull "$ENTRY"
	expect 0 "*$ENTRY*" docker images --format '{{.Repository}}:{{.Tag}}'
	expect 0 'app' docker images --format '{{.Repository}}' app
	expect 0 '\[default\] ann' docker inspect -f '{{.Config.Cmd}} {{.Config.User}}' "$(docker images -q "$ENTRY")"
	docker create --name user "$ENTRY" >/dev/null
	expect 1 '*conflict*' docker rmi "$ENTRY"
	docker rm user >/dev/null
	expect 0 '*Deleted: sha256:*' docker rmi "$ENTRY"
	expect 1 '*No such image*' docker image inspect "$ENTRY"
	expect 1 '*paddock tpl delete*' docker rmi app
	expect 0 '' docker tag app mine:1
	expect 0 'Untagged: mine:1' docker rmi mine:1
	expect 0 'entry x*' docker run --rm app x
}

case_restart() {
	docker run -d --rm --name again --tmpfs /scratch "$IMAGE" sh -c 'echo run >>/runs; echo run >>/scratch/runs; echo up $(cat /runs /scratch/runs); sleep 1000' >/dev/null
	eventually logged again 'up run run'
	expect 0 again docker restart -t 1 again
	eventually logged again 'up run run run$'
	expect 0 'running 0' state again
	docker rm -f again >/dev/null
}

healthy() { [ "$(docker inspect -f '{{.State.Health.Status}}' "$1")" = "$2" ]; }

case_build() {
	mkdir context
	echo copied >context/note
	printf '%s\n' Dockerfile .dockerignore >context/.dockerignore
	cat >context/Dockerfile <<-'DOCKERFILE'
		ARG BASE
		FROM $BASE
		COPY . /app
		RUN echo building && echo built >>/app/note
		LABEL kind=test
		STOPSIGNAL USR1
		HEALTHCHECK --interval=50ms --retries=2 CMD test -e /tmp/ready
		CMD ["sleep", "1000"]
	DOCKERFILE
	local id name=registry.test:5000/team/my_app:V1
	expect 0 "*building*Successfully tagged $name" docker build -t $name --label made=7 --build-arg "BASE=$IMAGE" context
	id=$(docker build -q -t second --label made=7 --build-arg "BASE=$IMAGE" context 2>/dev/null)
	expect 0 "$id \[$name second:latest\] [1-9]??????*" docker inspect -f '{{.Id}} {{.RepoTags}} {{.Size}}' $name
	expect 0 'note copied built' docker run --rm "$id" sh -c 'echo $(ls -A /app) $(cat /app/note)'
	expect 0 "${id:7:12}?${id:7:12}" docker images -q -f label=made=7
	expect 0 '*Successfully built*' sh -c 'printf "FROM second\nRUN test -e /app/note\n" | docker build -'
	expect 0 '*Successfully built*' sh -c "echo FROM ${id:7:12} | docker build --label from=id -"
	expect 1 '*exit*3*' sh -c 'printf "FROM second\nRUN exit 3\n" | docker build -'
	expect 1 '*absent*' sh -c 'echo "FROM $REGISTRY/absent:1" | docker build -'

	docker run -d --name built -e A=1 second >/dev/null
	expect 0 'test 7' docker inspect -f '{{.Config.Labels.kind}} {{.Config.Labels.made}}' built
	eventually healthy built unhealthy
	docker exec built sh -c 'touch /tmp/ready; echo later >/app/note'
	eventually healthy built healthy
	expect 0 'sha256:*' docker commit -c 'ENV B=2' -c 'WORKDIR /app' built committed
	expect 0 'later 1 2' docker run --rm committed sh -c 'echo $(cat note) $A $B $(ls -a / | grep container)'
	expect 0 built docker stop built
	expect 0 'exited 138' state built

	expect 1 '*must be forced*' docker rmi "$id"
	expect 0 "Untagged: $name" docker rmi $name
	expect 1 '*conflict*' docker rmi second
	docker rm built >/dev/null
	expect 0 "*Deleted: $id" docker rmi second
	expect 0 '*Deleted: sha256:*' docker rmi committed
	expect 0 '*deleted: sha256:*' docker image prune -f
	expect 0 '' docker images -q -f dangling=true
}

case_mounts() {
	mkdir -p shared/inner other
	echo first >shared/in
	echo patch >single
	echo fixed >other/in
	ln -s /etc/passwd shared/outside
	sleeper mounted -v "$PWD/shared:/work" -v "$PWD/single:/etc/single" -v "$PWD/other:/work/inner:ro" -v "$PWD/made:/made" -w /work/new
	expect 0 'first patch fixed in inner new' docker exec mounted sh -c 'echo $(cat /work/in /etc/single /work/inner/in) $(ls /work)'
	for n in 1 2 3; do
		echo "echo $n >/work/out" >shared/job
		docker exec mounted sh /work/job
		expect 0 $n cat shared/out
	done
	docker exec mounted sh -c 'echo more >>/etc/single; rm /work/in; echo no >/work/inner/in; ln -s /etc /work/away; cp /bin/busybox /work/su; chmod 4755 /work/su'
	expect 0 'patch more fixed 755 inner job new out outside su' sh -c 'echo $(cat single other/in) $(stat -c %a shared/su) $(ls shared)'
	expect 0 fixed docker exec mounted cat /work/inner/in
	docker exec -d mounted sh -c 'until [ -e /work/go ]; do sleep 0.05; done; touch /made/answer'
	touch shared/go
	eventually test -e made/answer
	expect 0 'sha256:*' docker commit mounted bare
	expect 0 '' docker run --rm bare sh -c 'test ! -e /work/job -a ! -e /etc/single'
	expect 0 mounted docker restart -t 0 mounted
	expect 0 3 docker exec mounted cat /work/out
	docker stop mounted >/dev/null
	expect 1 '*bind mount of a stopped*' sh -c 'tar c --transform s,^,work/, single | docker cp - mounted:/'
	docker rm mounted >/dev/null
	docker rmi bare >/dev/null
	expect 0 '' docker run --rm --read-only --mount "type=bind,source=$PWD/shared,target=/data" "$IMAGE" sh -c 'echo last >/data/out'
	expect 0 last cat shared/out
	sleeper orphan -v "$PWD/other:/other" -v "$PWD/single:/single"
	rm -r other
	docker exec orphan sh -c 'touch /other/lost; rm /single'
	expect 0 'patch more' docker exec orphan sh -c 'echo $(ls /other) $(cat /single)'
	docker rm -f orphan >/dev/null
	expect 125 '*does not exist*' docker run --mount "type=bind,source=$PWD/absent,target=/data" "$IMAGE"
}

case_compose() {
	mkdir app
	printf 'FROM %s\nRUN echo 42 >/answer\nHEALTHCHECK --interval=50ms CMD true\n' "$IMAGE" >app/Dockerfile
	printf 'services:\n  main:\n    build: app\n    command: sleep 1000\n    volumes: [./logs:/logs]\n' >compose.yaml
	expect 0 '*' docker compose -p one up -d --wait
	expect 0 '' docker compose -p one exec -T main sh -c 'grep -q main /etc/hosts && cp /answer /logs/'
	expect 0 42 cat logs/answer
	expect 0 '*Image one-main*Removed*' docker compose -p one -f compose.yaml down --rmi local --volumes
	expect 0 '' docker images -q one-main
	expect 0 '' docker network ls -q
}

if [ "$1" = list ]; then
	compgen -A function case_ | cut -c6-
else
	"case_$1"
fi
exit $failed
