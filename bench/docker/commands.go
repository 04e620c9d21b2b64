package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
)

var (
	//go:embed execs.py
	execsScript string
	//go:embed crowd.py
	crowdScript string
)

// engines are the two servers of Docker's API, which both have a small image.
type engines struct {
	options
	tb              cluster.TB
	cluster         *cluster.Cluster
	docker, paddock *dockerrig.Daemon
	image           string
	shared          string // a directory that both can mount
}

func startEngines(tb cluster.TB, o options) *engines {
	// Only admission differs from the defaults, so that two cores accept all containers at once, as Docker does.
	c := cluster.Start(tb, cluster.Options{Defaults: true, Env: []string{
		"PADDOCK_DRIVERS=runsc,oci", "PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_MEM_OVERCOMMIT=2", fmt.Sprint("PADDOCK_MAX_SANDBOXES=", o.containers+256),
	}})
	shared := tb.TempDir()
	e := &engines{o, tb, c, dockerrig.EngineWithCompose(tb, shared), dockerrig.Serve(tb, c), c.Registry + "/busybox:latest", shared}
	dockerrig.PushBusybox(tb, e.image, v1.Config{})
	e.docker.Must("pull", e.image)
	e.paddock.Must("pull", e.image)
	return e
}

func versus(name, what string, paddock, docker []time.Duration) bench.Figure {
	return bench.Figure{
		Name: name, Value: bench.P50(paddock) / bench.P50(docker), Unit: "x", N: len(paddock),
		Note: fmt.Sprintf("%s: %.1f ms under gVisor (%s) over Docker's %.1f ms (%s)", what, bench.P50(paddock), bench.Range(paddock), bench.P50(docker), bench.Range(docker)),
	}
}

// inTurn times a command of the CLI on the two engines in turn. Each time, it must print text that ends with want.
func (e *engines) inTurn(name, what, want string, args ...string) []bench.Figure {
	times := map[*dockerrig.Daemon][]time.Duration{}
	for round := range e.runs + 1 { // the first warms up and is not counted
		for _, d := range []*dockerrig.Daemon{e.paddock, e.docker} {
			time.Sleep(300 * time.Millisecond) // Neither engine pays for the other's cleanup in the background.
			cmd, start := d.Docker(args...), time.Now()
			cmd.Env = append(cmd.Env, "DOCKER_BUILDKIT=0")
			out, err := cmd.Output()
			if round > 0 {
				times[d] = append(times[d], time.Since(start))
			}
			if err != nil || !strings.HasSuffix(string(out), want) {
				e.tb.Fatalf("%s printed %q: %v", d.Host, out, err)
			}
		}
	}
	return []bench.Figure{versus(name, what, times[e.paddock], times[e.docker])}
}

func (e *engines) run() []bench.Figure {
	return e.inTurn("docker.run_vs_engine", "docker run --rm of echo", "hello\n", "run", "--rm", e.image, "echo", "hello")
}

// writeFiles makes a directory of small files, with a hundred in each subdirectory.
func (e *engines) writeFiles(name string, count int) string {
	dir := filepath.Join(e.shared, name)
	for n := range count {
		file := filepath.Join(dir, fmt.Sprint(n/100), fmt.Sprint(n))
		e.cluster.Check(errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(file), 0o644)))
	}
	return dir
}

// build times an unchanged Dockerfile. Both engines get the calls of the classic builder.
func (e *engines) build() []bench.Figure {
	dir := e.writeFiles("context", 100)
	dockerfile := "FROM " + e.image + "\nENV A=1\nWORKDIR /app\nRUN seq 1000 >numbers\nCOPY . .\nRUN ls >list\n"
	e.cluster.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o644))
	return e.inTurn("docker.cached_build_vs_engine", "docker build of an unchanged Dockerfile with 100 files", "app:latest\n", "build", "-t", "app", dir)
}

func (e *engines) bind() []bench.Figure {
	dir := e.writeFiles("mounted", 10_000)
	for _, d := range []*dockerrig.Daemon{e.paddock, e.docker} {
		d.Must("run", "-d", "--name", "bound", "-v", dir+":/work", e.image, "sleep", "1d")
		defer d.Must("rm", "--force", "bound")
	}
	return e.inTurn("docker.bind_exec_vs_engine", "docker exec of cat, with 10,000 unchanged files mounted", "/99/9999", "exec", "bound", "cat", "/work/99/9999")
}

// exec times docker-py's exec_run on the two engines in turn.
func (e *engines) exec() []bench.Figure {
	var times [2][]time.Duration
	e.cluster.Check(json.Unmarshal(e.python(e.paddock, execsScript, e.image, fmt.Sprint(e.execs), e.paddock.Host, e.docker.Host), &times))
	return []bench.Figure{versus("docker.exec_vs_engine", "docker-py's exec_run of echo", times[0], times[1])}
}

// client measures the memory of a `paddock docker` of its own. The driver does not matter to it, so it uses the cheapest.
func (e *engines) client() []bench.Figure {
	d := dockerrig.Serve(e.tb, e.cluster, "--driver=oci", "--cpu=0.05", "--memory=64Mi", "--disk=16Mi")
	e.python(d, crowdScript, e.image, fmt.Sprint(e.containers))
	kib, err := bench.PeakKiB(d.PID)
	e.cluster.Check(err)
	return []bench.Figure{{
		Name: "docker.client_mb", Value: float64(kib<<10) / 1e6, Unit: "MB", N: 1,
		Note: fmt.Sprintf("peak resident memory of paddock docker with %d containers, each with a command attached at the same time", e.containers),
	}}
}

func (e *engines) python(d *dockerrig.Daemon, script string, args ...string) []byte {
	cmd := d.Python(append([]string{"-c", script}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	e.cluster.Check(err)
	return out
}
