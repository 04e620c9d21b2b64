// Package e2e drives the built programs as a user does: real processes, a real
// registry, the real runtime. It must never reach into a package of the
// product.
package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	harness "github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// The tests mostly wait, often for a dead process's lease to expire, so more of them
// run at once than a small machine has cores. -parallel overrides this.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	m.Run()
}

// cluster is driven only through the CLI, and expects each process to run until the test ends it.
type cluster struct {
	*harness.Cluster
	t    *testing.T
	data []string // the data directories
	live []*harness.Process
}

func prepare(t *testing.T, o harness.Options) *cluster {
	t.Helper()
	o.Defaults, o.Dir = true, networktest.TempDir(t, "data", "host0", "host1", "host2")
	c := &cluster{Cluster: harness.Prepare(t, o), t: t}
	c.data = []string{c.DataDir}
	c.Setenv("PADDOCK_NETWORK_POOL=2", "PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s", "PADDOCK_CREATE_TIMEOUT=30s",
		"CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:0", "CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:0", "CUBE_TEMPLATE_CENTER_RECONCILE_INTERVAL=1s")
	t.Cleanup(func() {
		c.stop()
		c.checkClean()
	})
	return c
}

// newCluster prepares a cluster that generates its own API key.
func newCluster(t *testing.T, env ...string) *cluster {
	t.Helper()
	c := prepare(t, harness.Options{Env: env})
	c.Unsetenv("PADDOCK_API_KEY")
	return c
}

// shortLeases make a cluster soon give up on the jobs of a dead process. Tests that kill
// no builder keep the default deadlines, because a live one may miss these on a busy machine.
var shortLeases = []string{"CUBE_TEMPLATE_CENTER_RECONCILE_RUNNING_STALE_AFTER=5s", "CUBE_TEMPLATE_CENTER_RECONCILE_PENDING_STALE_AFTER=20s"}

// start runs roles and waits for a healthy host.
func (c *cluster) start(roles ...string) {
	c.t.Helper()
	for _, role := range roles {
		c.spawn(role, role)
	}
	c.hosts(1)
}

// hosts waits until so many hosts are healthy by the word of their present
// process. After a restart a host is first healthy by its old process's last
// report, then not ready from its registration until its first report.
func (c *cluster) hosts(n int) {
	c.t.Helper()
	c.awaitBanners()
	c.eventually(fmt.Sprintf("%d healthy hosts", n), time.Minute, func() bool {
		var list []struct {
			ID           string    `json:"node_id"`
			Health       string    `json:"health"`
			RegisteredAt time.Time `json:"registered_at"`
		}
		out, _, code := c.run("", "host", "list", "-o", "json")
		if code != 0 || json.Unmarshal([]byte(out), &list) != nil {
			return false
		}
		healthy := 0
		for _, h := range list {
			p := cmp.Or(c.Process(h.ID), c.Process("cubelet"), c.Process("up"))
			if p != nil && h.Health == "healthy" && h.RegisteredAt.After(p.Started) {
				healthy++
			}
		}
		return healthy == n
	})
}

// awaitBanners waits until every process has printed its banner. Before that, the files that the
// CLI reads may be missing, and SIGTERM makes the start fail.
func (c *cluster) awaitBanners() {
	c.t.Helper()
	for _, p := range c.live {
		c.WaitStarted(p)
	}
}

func (c *cluster) spawn(name, role string, env ...string) {
	c.t.Helper()
	c.live = append(c.live, c.Spawn(name, role, env...))
}

func (c *cluster) kill() {
	for _, p := range c.live {
		p.Kill()
	}
	c.live = nil
}

func (c *cluster) stop() {
	for _, p := range slices.Backward(c.live) {
		c.Stop(p.Name)
	}
	c.live = nil
}

// run is one command line.
func (c *cluster) run(stdin string, args ...string) (stdout, stderr string, code int) {
	c.t.Helper()
	return c.runUntil(context.Background(), stdin, args...)
}

// runUntil is run for a command that is killed when ctx ends.
func (c *cluster) runUntil(ctx context.Context, stdin string, args ...string) (stdout, stderr string, code int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	cmd := c.CommandContext(ctx, args...)
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errs
	err := cmd.Run()
	if cmd.ProcessState == nil && ctx.Err() == nil {
		c.t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func (c *cluster) eventually(what string, within time.Duration, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); {
		waited := time.Since(began)
		if waited > within {
			c.t.Fatalf("%s did not come within %s", what, within)
		}
		<-time.After(min(250*time.Millisecond+waited/3, 2*time.Second)) // most polls start a process
	}
}

// busybox pushes a small image that has a shell.
func busybox(t *testing.T, registry, name string) string {
	t.Helper()
	b, err := os.ReadFile(service.Busybox(t))
	if err != nil {
		t.Fatal(err)
	}
	files := []service.File{{Name: "bin/busybox", Body: string(b), Mode: 0o755}, {Name: "etc/passwd", Body: "root:x:0:0:root:/root:/bin/sh\nuser:x:1000:1000::/home/user:/bin/sh\n"}}
	for _, tool := range []string{"sh", "cat", "echo", "sleep", "dd", "id", "ls", "wget"} {
		files = append(files, service.File{Name: "bin/" + tool, Link: "busybox"})
	}
	return service.Image(t, registry, name, files...)
}

func (c *cluster) sandbox(alias string) string {
	c.t.Helper()
	return strings.TrimSpace(c.Must("sandbox", "create", alias))
}

func TestLifeOfASandbox(t *testing.T) {
	t.Parallel()
	for name, roles := range map[string][]string{"one process": {"up"}, "three processes": {"master", "templatecenter", "cubelet"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			registry := service.Registry(t)
			c := newCluster(t)
			c.start(roles...)
			c.Must("tpl", "create-from-image", "--image", busybox(t, registry, "box:1"), "--alias", "box", "--writable-layer-size", "32Mi", "--env", "FROM=template")
			id := c.sandbox("box")

			if out := c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo $FROM; id -u"); out != "template\n0\n" {
				t.Errorf("shell said %q", out)
			}
			if out := c.Must("sandbox", "exec", "--user", "user", id, "--", "id", "-u"); out != "1000\n" {
				t.Errorf("as user: %q", out)
			}
			if _, _, code := c.run("", "sandbox", "exec", id, "--", "sh", "-c", "exit 7"); code != 7 {
				t.Errorf("exit code 7 came as %d", code)
			}
			if out, _, code := c.run("in\n", "sandbox", "exec", "-i", id, "--", "cat"); out != "in\n" || code != 0 {
				t.Errorf("cat gave %q, %d", out, code)
			}
			if _, errs, code := c.run("some text", "sandbox", "cp", "-", id+":/root/deep/file"); code != 0 {
				t.Errorf("write: %s", errs)
			}
			if out := c.Must("sandbox", "cp", id+":/root/deep/file", "-"); out != "some text" {
				t.Errorf("read %q", out)
			}
			// The writable layer has a size, and filling it hurts only the sandbox.
			if out, errs, code := c.run("", "sandbox", "exec", id, "--", "dd", "if=/dev/zero", "of=/root/big", "bs=1M", "count=64"); code == 0 || !strings.Contains(errs, "No space left") {
				t.Errorf("a full layer: %d %s %s", code, out, errs)
			}
			// A sandbox cannot begin a connection to its host.
			if out, errs, code := c.run("", "sandbox", "exec", id, "--", "wget", "-T", "2", "-q", "-O", "-", "http://"+strings.TrimSuffix(c.Getenv("PADDOCK_SANDBOX_SUBNET"), ".0/22")+".1:80/"); code == 0 {
				t.Errorf("the host answered: %s %s", out, errs)
			}
			other := c.sandbox("box")
			if out, _, _ := c.run("", "sandbox", "exec", other, "--", "ls", "/root"); strings.Contains(out, "deep") {
				t.Error("one sandbox sees another's files")
			}
			if _, errs, code := c.run("", "tpl", "delete", "box"); code != 5 || !strings.Contains(errs, "template_in_use") || !strings.Contains(errs, id) {
				t.Errorf("delete in use: %d %s", code, errs)
			}
			c.Must("sandbox", "delete", id, other)
			if len(roles) == 1 {
				c.runGoExample(registry + "/box:1")
			}
			c.Must("tpl", "delete", "box")
			if out := c.Must("tpl", "list", "-o", "json"); strings.TrimSpace(out) != "[]" {
				t.Errorf("templates left: %s", out)
			}
		})
	}
}

func TestBadInputIsCoded(t *testing.T) {
	t.Parallel()
	registry := service.Registry(t)
	c := newCluster(t)
	c.start("up")
	image := busybox(t, registry, "box:1")
	foreign := service.ForeignImage(t, registry, "foreign:1")
	c.Must("tpl", "create-from-image", "--image", image, "--alias", "box")
	id := c.sandbox("box")
	build := func(image string, more ...string) []string {
		return append([]string{"tpl", "create-from-image", "--image", image}, more...)
	}
	for _, bad := range []struct {
		code string
		args []string
	}{
		{"image_not_found", build(registry + "/nothing:1")},
		{"registry_unavailable", build("127.0.0.1:1/box:1")},
		{"image_platform", build(foreign)},
		{"image_ref_invalid", build("UPPER/case:x:y")},
		{"image_ref_invalid", build("http://registry.example/box:1")},
		{"alias_invalid", build(image, "--alias", "Not_Good")},
		{"alias_invalid", build(image, "--alias", "tpl-x")},
		{"invalid_input", build(image, "--writable-layer-size", "much")},
		{"invalid_input", build(image, "--expose-port", "70000")},
		{"no_template_hosts", build(image, "--node", "nobody")},
		{"template_not_found", []string{"sandbox", "create", "nothing"}},
		{"no_capacity", []string{"sandbox", "create", "box", "--cpu", "900"}},
		{"invalid_input", []string{"sandbox", "create", "box", "--memory", "lots"}},
		{"sandbox_not_found", []string{"sandbox", "info", "i000000000000000000000000"}},
		{"sandbox_not_found", []string{"sandbox", "delete", "i000000000000000000000000"}},
		{"command_not_found", []string{"sandbox", "exec", id, "--", "nosuch"}},
		{"file_not_found", []string{"sandbox", "cp", id + ":/nosuch", "-"}},
		{"file_is_directory", []string{"sandbox", "cp", id + ":/bin", "-"}},
		{"unauthenticated", []string{"tpl", "list", "--api-key", "e2b_0000000000000000000000000000000000000000"}},
		{"peer_unavailable", []string{"tpl", "list", "--address", "http://127.0.0.1:1"}},
		{"job_not_found", []string{"tpl", "status", "--job-id", "job-x"}},
		{"port_in_use", []string{"cubelet", "--data-dir", filepath.Join(c.Dir, "other")}},
		{"data_dir_unusable", []string{"up", "--data-dir", "/proc/nothing"}},
		{"data_dir_locked", []string{"up"}},
		{"bad_config", []string{"up", "--config", "/nonexistent.yaml"}},
	} {
		t.Run(bad.code+" "+strings.Join(bad.args[:min(2, len(bad.args))], " "), func(t *testing.T) {
			_, errs, code := c.run("", append([]string{"-o", "json"}, bad.args...)...)
			var said struct {
				Error struct{ Code, Message, Cause, Remedy string }
			}
			at := strings.Index(errs, "{")
			if code == 0 || at < 0 || json.Unmarshal([]byte(errs[at:]), &said) != nil {
				t.Fatalf("exit %d: %s", code, errs)
			}
			if e := said.Error; e.Code != bad.code || e.Message == "" || e.Cause == "" || e.Remedy == "" {
				t.Errorf("got %+v, want code %s with message, cause and remedy", e, bad.code)
			}
		})
	}
	c.Must("sandbox", "delete", id)
	c.Must("tpl", "delete", "box")
	// The bytes go after the answer, by the outbox.
	c.empty("artifacts", "work", "cubelet/images")
}

// isMark matches a store's mark, also while it is being replaced.
func isMark(name string) bool {
	return strings.HasPrefix(name, ".owner-") || strings.HasPrefix(name, ".new-")
}

// isEmpty reports whether a directory has only what an empty store keeps: its identity, and the
// directories of chunks.
func isEmpty(dir string) bool {
	left, err := os.ReadDir(dir)
	chunks, _ := filepath.Glob(filepath.Join(dir, "chunks", "*", "*"))
	return err == nil && len(chunks) == 0 && !slices.ContainsFunc(left, func(e os.DirEntry) bool {
		return e.Name() != ".store-id" && !isMark(e.Name()) && e.Name() != "chunks"
	})
}
