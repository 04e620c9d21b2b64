package docker

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/machine"
)

const firstCommand = ` sandbox exec "$id" -- python3 -c 'print(6 * 7)'`

// load follows the guide's first line. It returns the guide's `docker run`, with the image's name in it.
func (e *engine) load() (image, run string) {
	e.t.Helper()
	load, run, _ := strings.Cut(e.guide("From the packaged image"), "\n")
	image = e.sh(load + "\necho $image")
	return image, strings.Replace(run, `"$image"`, image, 1)
}

func TestDockerRun(t *testing.T) {
	e := startEngine(t, newRoot(t))
	image, run := e.load()
	native := nativeStart(e, image)

	// The namespace has no other link yet, so base cannot come from a network.
	began := time.Now()
	e.sh(run)
	e.awaitReady("paddock")
	e.expect(`id=$(docker exec paddock paddock sandbox create base); echo $id >first; docker exec paddock paddock`+firstCommand, "42")
	took := time.Since(began)
	t.Logf("to the first command's output: %.1f s from docker run, %.1f s natively with an import of base; ratio %.2f", took.Seconds(), native.Seconds(), took.Seconds()/native.Seconds())
	e.logIn("paddock")
	e.sh(`./paddock sandbox delete $(cat first)`)
	e.checkIdleMemory()

	e.expect(e.loggedCommand("paddock", "first sandbox"), "42")
	contents, err := os.ReadFile(repository + "/test/starters/contents.sh")
	must(t, err)
	if got := e.sh(`id=$(./paddock sandbox create base); ./paddock sandbox exec $id --user user --timeout 10m -- bash -c "$SCRIPT" 2>&1 || true; ./paddock sandbox delete $id >&2`, "SCRIPT="+string(contents)); got != "ok" {
		t.Errorf("the image's base differs from the starter:\n%s", got)
	}
	e.checkFromOutside("paddock")
	e.serveOutside(http.NewServeMux())
	e.checkEgress()

	id := e.startWitness()
	e.sh("docker restart paddock")
	e.awaitReady("paddock")
	e.checkWitness(id)

	e.sh(`docker build --quiet --tag newer - <<<$'FROM ` + image + `\nLABEL newer=yes'
		` + e.guide("A new image") + strings.Replace(run, image, "newer", 1))
	e.awaitReady("paddock")
	e.checkWitness(id)
	e.expect(`echo templates=$(./paddock tpl list | tail -n +2 | wc -l).`, "templates=1.")

	// A kill loses only what runs.
	running := e.sh(`./paddock sandbox pause ` + id + ` >&2; ./paddock sandbox create base`)
	e.sh("docker kill paddock; docker wait paddock; docker start paddock")
	e.awaitReady("paddock")
	e.checkWitness(id)
	e.sh(`./paddock sandbox exec ` + running + ` -- true && exit 1; ./paddock sandbox create base`)
}

// nativeStart times the tarball's programs from their start to a first command in the image's base.
func nativeStart(e *engine, image string) time.Duration {
	e.sh(`c=$(docker create ` + image + `); docker cp --quiet $c:/usr/share/paddock/base base; docker rm $c`)
	dir := e.t.TempDir()
	outside(e.t, `tar -xf "$PADDOCK_DIST"/paddock-[0-9]*-linux-amd64.tar.gz --strip-components=1 -C "$DIR"`, "DIR="+dir)
	millis, err := strconv.Atoi(outside(e.t, `cd "$DIR" && touch log
		began=$(date +%s%3N)
		bin/paddock up &>log &
		trap "kill $!; wait" EXIT
		until grep -q ^Next log; do kill -0 $!; sleep 0.02; done
		bin/paddock tpl create-from-image --image "oci:$BASE" --alias base --writable-layer-size 2Gi >&2
		id=$(bin/paddock sandbox create base)
		[ "$(bin/paddock`+firstCommand+`)" = 42 ]
		echo $(($(date +%s%3N) - began))`, "DIR="+dir, "BASE="+e.root+"/root/base", "PADDOCK_DATA_DIR="+dir+"/data", "PADDOCK_ON_STOP=kill"))
	must(e.t, err)
	return time.Duration(millis) * time.Millisecond
}

// checkIdleMemory limits the container's memory without its page cache. `docker stats` adds the part of
// that cache which the kernel holds as active, and that changes by hundreds of MB between equal runs.
func (e *engine) checkIdleMemory() {
	shown, _, _ := strings.Cut(e.sh(`docker stats --no-stream --format '{{.MemUsage}}' paddock`), " ")
	lines := e.sh(`docker exec paddock sh -ec 'cd /sys/fs/cgroup
		if [ -f memory.current ]; then usage=memory.current; else cd memory; usage=memory.usage_in_bytes; fi
		echo usage $(cat $usage); cat memory.stat'`)
	stat := map[string]float64{}
	for line := range strings.SplitSeq(lines, "\n") {
		name, value, _ := strings.Cut(line, " ")
		bytes, err := strconv.ParseFloat(value, 64)
		must(e.t, err)
		stat[strings.TrimPrefix(name, "total_")] = bytes / 1e6 // cgroup v1 lists the totals last
	}
	cache := stat["active_file"] + stat["inactive_file"]
	used := stat["usage"] - cache
	e.t.Logf("idle memory of the container: %.0f MB and %.0f MB of page cache; by docker stats: %s", used, cache, shown)
	if used <= 0 || used >= 200 {
		e.t.Errorf("the idle container must use less than 200 MB without its page cache:\n%s", lines)
	}
}

func TestMissingFlagsAreNamed(t *testing.T) {
	e := startEngine(t, newRoot(t))
	image, run := e.load()
	flags := []string{"--privileged", "--tmpfs /run", "--volume paddock:/var/lib/paddock"}
	e.expect("docker run --rm "+image+" up --container 2>&1 && exit 1; true", append(flags, "machine_unfit")...)
	for _, missing := range flags {
		out := e.sh(strings.NewReplacer(missing, "", "--detach", "--rm").Replace(strings.TrimSpace(run)) + " 2>&1 && exit 1; true")
		for _, flag := range flags {
			if strings.Contains(out, "add "+flag) != (flag == missing) {
				t.Errorf("without %s:\n%s", missing, out)
			}
		}
	}

	// The image's default command is a plain `up`, which must neither promise to keep sandboxes nor log the key.
	e.sh(strings.NewReplacer(" up --container", "", "--detach", "--detach --tty").Replace(run))
	e.awaitLog("paddock", "Next, in another terminal")
	if log := e.expect("docker logs paddock", "LOST with the container", "127.0.0.1:8089"); strings.Contains(log, "e2b_") {
		t.Errorf("the log has the key:\n%s", log)
	}
}

// The emulated machine has cgroup v2, whatever this one has.
func TestDockerRunOnCgroupV2(t *testing.T) {
	if !machine.Inside() {
		e := startEngine(t, newRoot(t))
		// Loading the image and importing base would take minutes under emulation.
		_, run := e.load()
		e.sh(run)
		e.awaitReady("paddock")
		e.logIn("paddock")
		e.sh(e.guide("A new image") + "rm -r dist")
		e.Stop()
		machine.Emulated(t, machine.Options{MemoryMiB: 3072, Timeout: patience, Env: []string{"RUN=" + run}, Prepare: func(root string) {
			must(t, os.Rename(e.root, root+"/engine"))
		}})
		return
	}
	const slow = "docker run -e PADDOCK_START_TIMEOUT=10m -e PADDOCK_CREATE_TIMEOUT=12m -e PADDOCK_TRANSITION_TIMEOUT=10m -e PADDOCK_HOST_STALE_AFTER=5m " +
		"-e PADDOCK_HEARTBEAT_INTERVAL=10s -e PADDOCK_WARM_MAX_PER_TEMPLATE=0 -e PADDOCK_NETWORK_POOL=0"
	run := strings.Replace(os.Getenv("RUN"), "docker run", slow, 1)
	e := startEngine(t, "/engine")
	e.sh(run)
	e.awaitReady("paddock")
	id := e.startWitness()
	e.expect(`docker exec paddock sh -c 'stat -f -c %T /sys/fs/cgroup; grep -H "[0-9]" /sys/fs/cgroup/paddock-*/*/memory.max'`, "cgroup2fs", id)
	e.sh("docker restart paddock")
	e.awaitReady("paddock")
	e.checkWitness(id)
	e.sh(e.guide("A new image") + run)
	e.awaitReady("paddock")
	e.checkWitness(id)
}
