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
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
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

var subnets atomic.Int32

// nextSubnet returns the first three bytes of a /22 that no other cubelet uses.
func nextSubnet() string {
	n := subnets.Add(1)
	return fmt.Sprintf("10.%d.%d", 235+n/64%16, n%64*4)
}

// cluster is one data directory with what runs on it.
type cluster struct {
	t    *testing.T
	bin  string
	dir  string
	env  []string
	data []string // the data directories
	cmds []*exec.Cmd

	subnet  string               // the first three bytes of its sandboxes' subnet
	spawned map[string]time.Time // when each log's latest process began
	outputs map[*exec.Cmd]output
}

// output locates what a process has written.
type output struct {
	path string
	from int64
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	bin := os.Getenv("PADDOCK_BIN")
	if bin == "" {
		bin = "../../bin"
	}
	bin, err := filepath.Abs(bin)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(bin, "paddock")); err != nil {
		t.Fatalf("%v: run `make build`", err)
	}
	dir := networktest.TempDir(t, "data", "host0", "host1", "host2")
	c := &cluster{t: t, bin: bin, dir: dir, data: []string{filepath.Join(dir, "data")}, spawned: map[string]time.Time{}, outputs: map[*exec.Cmd]output{}}
	master, centre := service.FreeAddr(t), service.FreeAddr(t)
	c.subnet = nextSubnet()
	c.env = append(os.Environ(), "PADDOCK_SANDBOX_SUBNET="+c.subnet+".0/22",
		"PADDOCK_DATA_DIR="+filepath.Join(dir, "data"), "PADDOCK_MASTER_LISTEN="+master, "CUBE_TEMPLATE_CENTER_LISTEN="+centre, "CUBE_TEMPLATE_CENTER_ADDR=http://"+centre,
		"PADDOCK_CUBELET_LISTEN="+service.FreeAddr(t), "PADDOCK_CUBELET_METRICS_LISTEN="+service.FreeAddr(t), "PADDOCK_PROXY_LISTEN="+service.FreeAddr(t), "PADDOCK_ON_STOP=kill", "PADDOCK_NETWORK_POOL=2", "PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s", "PADDOCK_CREATE_TIMEOUT=30s",
		"CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:0", "CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:0",
		"CUBE_TEMPLATE_CENTER_RECONCILE_INTERVAL=1s")
	t.Cleanup(func() {
		c.stop()
		c.checkClean()
	})
	return c
}

// newCrashCluster returns a cluster that soon gives up on the jobs of a dead process. Tests that kill
// no builder keep the default deadlines, because a live one may miss these on a busy machine.
func newCrashCluster(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t)
	c.env = append(c.env, "CUBE_TEMPLATE_CENTER_RECONCILE_RUNNING_STALE_AFTER=5s", "CUBE_TEMPLATE_CENTER_RECONCILE_PENDING_STALE_AFTER=20s")
	return c
}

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
			if h.Health == "healthy" && h.RegisteredAt.After(cmp.Or(c.spawned[h.ID], c.spawned["cubelet"], c.spawned["up"])) {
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
	for _, cmd := range c.cmds {
		out := c.outputs[cmd]
		c.eventually("the banner in "+filepath.Base(out.path), time.Minute, func() bool {
			text, err := os.ReadFile(out.path)
			return err == nil && bytes.Contains(text[out.from:], []byte(", data in "))
		})
	}
}

// spawn runs a role, with more in its environment, and writes what it says to a
// log called name.
func (c *cluster) spawn(name, role string, env ...string) *exec.Cmd {
	c.t.Helper()
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(c.bin, "paddock"), role)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(slices.Clone(c.env), env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	from, err := log.Seek(0, io.SeekEnd)
	if err != nil {
		c.t.Fatal(err)
	}
	c.spawned[name], c.outputs[cmd] = time.Now(), output{log.Name(), from}
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	_ = log.Close() // the child has its own
	c.cmds = append(c.cmds, cmd)
	return cmd
}

// kill ends everything without a word.
func (c *cluster) kill() {
	for _, cmd := range c.cmds {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // it was killed: that is the answer
	}
	c.cmds = nil
}

func (c *cluster) stop() {
	for i := len(c.cmds) - 1; i >= 0; i-- {
		if err := c.cmds[i].Process.Signal(syscall.SIGTERM); err != nil {
			c.t.Errorf("stop: %v", err)
		}
		if err := c.cmds[i].Wait(); err != nil {
			c.t.Errorf("a role did not stop cleanly: %v\n%s", err, c.logs())
		}
	}
	c.cmds = nil
}

func (c *cluster) logs() string {
	all, err := filepath.Glob(filepath.Join(c.dir, "*.log"))
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, path := range all {
		text, err := os.ReadFile(path)
		if err == nil {
			fmt.Fprintf(&b, "--- %s\n%s\n", filepath.Base(path), text[max(0, len(text)-3000):])
		}
	}
	return b.String()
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
	cmd := exec.CommandContext(ctx, filepath.Join(c.bin, "paddock"), args...)
	var out, errs bytes.Buffer
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.env, strings.NewReader(stdin), &out, &errs
	err := cmd.Run()
	if cmd.ProcessState == nil && ctx.Err() == nil {
		c.t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func (c *cluster) must(args ...string) string {
	c.t.Helper()
	out, errs, code := c.run("", args...)
	if code != 0 {
		c.t.Fatalf("paddock %s: exit %d\n%s\n%s", strings.Join(args, " "), code, errs, c.logs())
	}
	return out
}

func (c *cluster) eventually(what string, within time.Duration, ok func() bool) {
	c.t.Helper()
	for began := time.Now(); !ok(); {
		waited := time.Since(began)
		if waited > within {
			c.t.Fatalf("%s did not come within %s\n%s", what, within, c.logs())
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
	return strings.TrimSpace(c.must("sandbox", "create", alias))
}

func TestLifeOfASandbox(t *testing.T) {
	t.Parallel()
	for name, roles := range map[string][]string{"one process": {"up"}, "three processes": {"master", "templatecenter", "cubelet"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			registry := service.Registry(t)
			c := newCluster(t)
			c.start(roles...)
			c.must("tpl", "create-from-image", "--image", busybox(t, registry, "box:1"), "--alias", "box", "--writable-layer-size", "32Mi", "--env", "FROM=template")
			id := c.sandbox("box")

			if out := c.must("sandbox", "exec", id, "--", "sh", "-c", "echo $FROM; id -u"); out != "template\n0\n" {
				t.Errorf("shell said %q", out)
			}
			if out := c.must("sandbox", "exec", "--user", "user", id, "--", "id", "-u"); out != "1000\n" {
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
			if out := c.must("sandbox", "cp", id+":/root/deep/file", "-"); out != "some text" {
				t.Errorf("read %q", out)
			}
			// The writable layer has a size, and filling it hurts only the sandbox.
			if out, errs, code := c.run("", "sandbox", "exec", id, "--", "dd", "if=/dev/zero", "of=/root/big", "bs=1M", "count=64"); code == 0 || !strings.Contains(errs, "No space left") {
				t.Errorf("a full layer: %d %s %s", code, out, errs)
			}
			// A sandbox cannot begin a connection to its host.
			if out, errs, code := c.run("", "sandbox", "exec", id, "--", "wget", "-T", "2", "-q", "-O", "-", "http://"+c.subnet+".1:80/"); code == 0 {
				t.Errorf("the host answered: %s %s", out, errs)
			}
			other := c.sandbox("box")
			if out, _, _ := c.run("", "sandbox", "exec", other, "--", "ls", "/root"); strings.Contains(out, "deep") {
				t.Error("one sandbox sees another's files")
			}
			if _, errs, code := c.run("", "tpl", "delete", "box"); code != 5 || !strings.Contains(errs, "template_in_use") || !strings.Contains(errs, id) {
				t.Errorf("delete in use: %d %s", code, errs)
			}
			c.must("sandbox", "delete", id, other)
			if len(roles) == 1 {
				c.runGoExample(registry + "/box:1")
			}
			c.must("tpl", "delete", "box")
			if out := c.must("tpl", "list", "-o", "json"); strings.TrimSpace(out) != "[]" {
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
	c.must("tpl", "create-from-image", "--image", image, "--alias", "box")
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
		{"port_in_use", []string{"cubelet", "--data-dir", filepath.Join(c.dir, "other")}},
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
	c.must("sandbox", "delete", id)
	c.must("tpl", "delete", "box")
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
