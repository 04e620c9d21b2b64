#!/usr/bin/env bash
# A real image becomes a running sandbox, and nothing is left of it.
# IMAGE=reference uses that image; ROLES=split runs three processes.
. "$(dirname "$0")/lib.sh"

work=$(mktemp -d /tmp/paddock-demo-XXXXXX)
data=$work/data
label=demo=${work##*-}
pids=()
stop() {
	local pid end=$((SECONDS + 30))
	for pid in ${pids[@]+"${pids[@]}"}; do kill -TERM "$pid" 2>/dev/null || true; done
	for pid in ${pids[@]+"${pids[@]}"}; do
		while kill -0 "$pid" 2>/dev/null; do
			[ $SECONDS -lt $end ] || { kill -KILL "$pid" 2>/dev/null || true; break; }
			sleep 0.05
		done
		wait "$pid" 2>/dev/null || true
	done
	pids=()
}

# start NAME COMMAND...: in a session of its own, so that Ctrl-C reaches only this
# script, which deletes the sandbox before it stops the roles.
start() {
	local name=$1
	shift
	setsid "$@" >>"$work/$name.log" 2>&1 &
	pids+=($!)
}
start_roles() {
	local role
	if [ "${ROLES:-up}" = split ]; then
		for role in master templatecenter cubelet proxy; do start $role paddock $role; done
	else
		start up paddock up
	fi
}

# sandboxes_gone deletes the demo's sandbox, and succeeds once it is not listed.
# It goes by label, because an interrupted create has returned no id.
sandboxes_gone() {
	local ids
	ids=$(timeout 10 paddock sandbox list --label "$label" -o json | sed -n 's/^ *"sandbox_id": "\(.*\)",*$/\1/p' | sort -u) || return 1
	[ -n "$ids" ] || return 0
	# shellcheck disable=SC2086 # ids are words
	timeout 30 paddock sandbox delete $ids
	return 1
}

# leftovers prints what the roles have left on this machine.
leftovers() {
	local tag
	tag=$(printf '%s' "$data/cubelet" | sha256sum | cut -c1-4)
	grep " $work" /proc/self/mountinfo || true
	losetup -a 2>/dev/null | grep "$work" || true
	grep -laFf <(printf "%s" "$work") /proc/[0-9]*/cmdline 2>/dev/null || true
	ls /run/netns 2>/dev/null | grep "paddock-$tag" || true
	ip -o link 2>/dev/null | grep "pd$tag-" || true
	find /sys/fs/cgroup -maxdepth 2 -name "paddock-$tag" 2>/dev/null || true
	nft list tables 2>/dev/null | grep "paddock_$tag" || true
}

# interrupted cleans up after a failure or a signal. Sandboxes outlive the roles,
# so they are deleted first; roles that have crashed are started again for that.
interrupted() {
	local status=$? pid left
	trap - EXIT
	trap '' INT TERM HUP PIPE
	set +e
	if [ $status -lt 128 ]; then
		say "last lines of the logs:"
		tail -n 20 "$work"/*.log >&2 2>/dev/null
	fi
	if [ -n "${create_sent:-}" ]; then
		say "deleting the demo's sandbox"
		for pid in ${pids[@]+"${pids[@]}"}; do
			kill -0 "$pid" 2>/dev/null || { stop; start_roles; break; }
		done
		(await "the deletion of the sandbox" 60 sandboxes_gone)
	fi
	stop
	left=$(leftovers)
	[ -z "$left" ] || die "cleanup is incomplete (data directory: $data): $left"
	rm -rf "$work"
	exit $status
}
trap interrupted EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 141' PIPE
trap 'exit 143' TERM

image=${IMAGE:-}
if [ -z "$image" ]; then
	tar=$("$ROOT/scripts/image.sh")
	port=$(free_port)
	cat >"$work/registry.yml" <<-Y
		version: 0.1
		storage: {filesystem: {rootdirectory: $work/registry}}
		http: {addr: 127.0.0.1:$port}
	Y
	start registry docker-registry serve "$work/registry.yml"
	await "the registry" 10 bash -c "exec 3<>/dev/tcp/127.0.0.1/$port"
	image=127.0.0.1:$port/debian-python:demo
	quiet "push $image" "$ROOT/bin/pushimage" "$tar" "$image"
fi

master=127.0.0.1:$(free_port) centre=127.0.0.1:$(free_port)
export PADDOCK_MASTER_LISTEN=$master CUBE_TEMPLATE_CENTER_LISTEN=$centre PADDOCK_CUBELET_LISTEN=127.0.0.1:$(free_port) PADDOCK_CUBELET_METRICS_LISTEN=127.0.0.1:$(free_port) PADDOCK_PROXY_LISTEN=127.0.0.1:$(free_port)
export CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:$(free_port) CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:$(free_port)
export CUBE_TEMPLATE_CENTER_ADDR=http://$centre PADDOCK_DATA_DIR=$data
start_roles
await "the master" 20 test -s "$data/cli.json"
healthy() { paddock host list -o json 2>/dev/null | grep -q '"health": "healthy"'; }
await "a healthy host" 20 healthy

say "building a template from image $image"
paddock tpl create-from-image --image "$image" --alias demo --writable-layer-size 1Gi >"$work/job.txt"
say "creating a sandbox from the template"
create_sent=1
paddock sandbox create demo --label "$label" -o json >"$work/sandbox.json"
id=$(sed -n 's/^  "sandbox_id": "\(.*\)",*$/\1/p' "$work/sandbox.json" | head -n 1)
create=$(sed -n 's/.*"cube-e2e": "\(.*\)".*/\1/p' "$work/sandbox.json")

timed() { # the milliseconds of a command, into $ms
	local a b
	a=$(date +%s%N)
	"$@" >"$work/out"
	b=$(date +%s%N)
	ms=$(((b - a) / 1000000))
}
timed paddock sandbox exec "$id" -- sh -c 'echo "hello from $(uname -n), a $(. /etc/os-release; echo "$PRETTY_NAME")"'
shell=$ms
cat "$work/out"
timed paddock sandbox exec "$id" -- python3 -c 'import sys; print("python", sys.version.split()[0], "says", 6 * 7)'
python=$ms
cat "$work/out"
grep -q 'says 42' "$work/out" || die "python did not print 42"
echo "written at $(date -u +%FT%TZ)" >"$work/in.txt"
paddock sandbox cp "$work/in.txt" "$id:/root/notes/hello.txt"
paddock sandbox cp "$id:/root/notes/hello.txt" "$work/back.txt"
cmp "$work/in.txt" "$work/back.txt" || die "the downloaded file differs from the uploaded one"

printf '\n%-22s %s\n' phase time
sed -n 's/^\(pulling\|unpacking\|building_ext4\|storing\|distributing\|registering\): *\(.*\)$/\1 \2/p' "$work/job.txt" | while read -r p t; do printf '%-22s %s\n' "$p" "$t"; done
printf '%-22s %s ms\n%-22s %s ms\n%-22s %s ms\n\n' 'create to usable' "$create" 'exec shell (whole CLI)' "$shell" 'exec python (whole CLI)' "$python"

paddock sandbox delete "$id"
paddock tpl delete demo
# The bytes go after the answer, by the outbox.
# A directory of artifacts keeps its name.
bytes_gone() { [ -z "$(find "$data/artifacts" -type f ! -name .store-id)" ]; }
await "the deletion of the artifact's files" 15 bytes_gone
stop
trap - EXIT

# Nothing of it may remain.
left=$(
	leftovers
	find "$data/cubelet" "$data/artifacts" "$data/work" -type f ! -name .store-id ! -path "$data/cubelet/revision" 2>/dev/null || true
)
rm -rf "$work"
[ -z "$left" ] || die "cleanup is incomplete: $left"
say "done; everything was cleaned up"
