#!/usr/bin/env bash
# Turns an image into a running sandbox, lets OpenCode change a repository in another, and
# checks that nothing is left behind.
# IMAGE=reference uses that image; ROLES=split runs each role as a process.
# DEMO_MODEL_KEY, DEMO_MODEL_URL, DEMO_MODEL and DEMO_MODEL_PROTOCOL select a real model.
. "$(dirname "$0")/lib.sh"

# The demo talks only to its own roles, and no child inherits the model's key.
unset PADDOCK_ADDRESS PADDOCK_CLOUD_ADDRESS PADDOCK_TENANT
model_key=${DEMO_MODEL_KEY:-}
unset DEMO_MODEL_KEY
[ -z "$model_key" ] || [[ ${DEMO_MODEL_URL:-} && ${DEMO_MODEL:-} ]] || die "DEMO_MODEL_KEY also needs DEMO_MODEL_URL and DEMO_MODEL"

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
		for role in master templatecenter cubelet proxy cloud controller; do start $role paddock $role; done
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

no_sandboxes() {
	local list
	list=$(timeout 10 paddock sandbox list -o json) && [[ $list != *'"sandbox_id"'* ]]
}

# run_gone cancels the demo's run, and succeeds once it has ended and its sandbox is gone.
run_gone() {
	local list id
	list=$(timeout 10 paddock run list -o json) || return 1
	id=$(sed -n 's/^ *"id": "\(.*\)",$/\1/p' <<<"$list" | head -n 1)
	if [ -n "$id" ] && [[ $list != *'"phase": "done"'* ]]; then
		timeout 10 paddock run cancel --force "$id"
		return 1
	fi
	no_sandboxes
}

# leftovers prints what the roles have left on this machine.
leftovers() {
	local tag
	tag=$(printf '%s' "$data/cubelet" | sha256sum | cut -c1-4)
	grep " $work" /proc/self/mountinfo || true
	# The kernel may release a loop device a little after its unmount.
	for _ in {1..100}; do
		losetup -a 2>/dev/null | grep "$work" >/dev/null || break
		sleep 0.1
	done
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
		[ -z "${run_sent:-}" ] || (await "the end of the agent's run" 60 run_gone)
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
	tar=$(with_progress "base image" "$ROOT/scripts/image.sh")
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
export CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:$(free_port) CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:$(free_port) PADDOCK_CONTROLLER_LISTEN=127.0.0.1:$(free_port)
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

agent_run() {
	local repo=$work/site cache run began
	cache=$(with_progress "known agents" "$ROOT/scripts/agents.sh" opencode)
	demo_git() { GIT_CONFIG_GLOBAL=/dev/null git -C "$repo" --no-pager -c user.name=Demo -c user.email=demo@localhost "$@"; }
	mkdir "$repo"
	printf '<h1>Paddock</h1>\n<p>Sandboxes for agents.</p>\n<footer>Copyrihgt 2026</footer>\n' >"$repo/index.html"
	demo_git init -q -b main
	demo_git add index.html
	demo_git commit -qm "Add the home page"

	await "the Workspace API" 20 paddock agent list
	if [ -z "$model_key" ]; then
		say "DEMO_MODEL_KEY is not set, so the model is a scripted server; OpenCode, its tools and the sandbox are real"
		port=$(free_port)
		model_key=demo-$RANDOM$RANDOM DEMO_MODEL_URL=http://127.0.0.1:$port DEMO_MODEL=scripted DEMO_MODEL_PROTOCOL=openai
		MOCK_KEY=$model_key start model "$ROOT/bin/mockmodel" -listen "127.0.0.1:$port" -script \
			"@@run grep -n footer index.html@@ @@run sed -i s/Copyrihgt/Copyright/ index.html && git commit -qam 'Fix the footer'@@ @@say I fixed the typo and committed it.@@"
		await "the scripted model" 10 bash -c "exec 3<>/dev/tcp/127.0.0.1/$port"
	fi
	printf '%s\n' "$model_key" | paddock model add demo --protocol "${DEMO_MODEL_PROTOCOL:-openai}" --url "$DEMO_MODEL_URL" --model "$DEMO_MODEL" --key-stdin
	XDG_CACHE_HOME=$cache paddock agent add opencode

	say "running OpenCode on a Git repository"
	run_sent=1 began=$SECONDS
	run=$(paddock run --repo "$repo" --agent opencode --model demo --template demo --timeout 10m --detach "Fix the typo in the footer, and commit")
	timeout --foreground 660 paddock run logs -f "$run" || die "the run did not complete"
	paddock run wait "$run" >/dev/null
	say "the run took $((SECONDS - began)) s; fetching its branch"
	env -C "$repo" paddock run fetch "$run" --branch fix
	demo_git diff main fix
	[[ $(demo_git show fix:index.html) = *Copyright* ]] || die "the fetched branch does not fix the typo"
	await "the deletion of the run's sandbox" 60 no_sandboxes
}

runs_agents=$(paddock sandbox exec "$id" -- sh -c 'if command -v git >/dev/null && getconf GNU_LIBC_VERSION >/dev/null 2>&1; then echo yes; fi')
paddock sandbox delete "$id"
if [ -n "$runs_agents" ]; then
	agent_run
else
	[ -n "${IMAGE:-}" ] || die "the demo's image has no git or no glibc"
	say "skipping the agent run: OpenCode needs an image with git and glibc"
fi
paddock tpl delete demo
# The bytes go after the answer, by the outbox.
# A directory of artifacts keeps its name.
bytes_gone() { [ -z "$(find "$data/artifacts" -type f ! -name .store-id ! -name .owner-artifact)" ]; }
await "the deletion of the artifact's files" 60 bytes_gone
stop
trap - EXIT

# Only the host's own files may remain: its identity, its disk reservation, its settings and its copy of runsc.
left=$(
	leftovers
	find "$data/cubelet" "$data/artifacts" "$data/work" -type f ! -name .store-id ! -name .owner-artifact 2>/dev/null |
		grep -vE '/cubelet/(revision|tag|node-id|installation|finalized|reserved|reserves-saved|runtimes/[^/]+)$' || true
)
rm -rf "$work"
[ -z "$left" ] || die "cleanup is incomplete: $left"
say "done; everything was cleaned up"
