package operations

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// The image has no program other than sh.
func TestHostCompare(t *testing.T) {
	tier.Slice(t)
	c := cluster.Start(t, cluster.Options{Env: service.DriverEnv("oci", "PADDOCK_DEFAULT_DRIVER=runsc")})
	c.AddTemplate("base", service.BusyboxImage(t, c.Registry))
	sandboxes := func() []client.Sandbox {
		all, err := c.Master.ListSandboxes(t.Context(), client.SandboxQuery{All: true})
		c.Check(err)
		return all
	}
	isLeft := func(s client.Sandbox) bool { return s.Status != client.SandboxTerminated }
	expect := func(got cluster.Result, status int, stdout, stderr string) {
		t.Helper()
		t.Logf("%s%s", got.Stdout, got.Stderr)
		if got.Code != status || !regexp.MustCompile(stdout).MatchString(got.Stdout) || !strings.Contains(got.Stderr, stderr) {
			t.Errorf("got the status %d; want %d, output that matches %q, and the error %q", got.Code, status, stdout, stderr)
		}
		if all := sandboxes(); slices.ContainsFunc(all, isLeft) {
			t.Errorf("a sandbox is left: %+v", all)
		}
	}
	compare := func(args ...string) cluster.Result {
		return c.Exec(c.SlowCommand(c.Dir, append([]string{"host", "compare"}, args...)...))
	}

	// The user's command sees the last file of the built-in workload.
	got := compare("-o", "json", "--", "sh", "-c", "test -s /paddock-compare-4999")
	expect(got, 0, `"template": "base"`, "")
	var result struct {
		Host    string `json:"node_id"`
		Drivers []struct {
			Driver string
			Times  map[string]float64 `json:"median_ms"`
		}
	}
	c.Check(json.Unmarshal([]byte(got.Stdout), &result))
	created := map[string]int{}
	for _, s := range sandboxes() {
		created[s.Driver]++
	}
	if len(result.Drivers) != 2 || !maps.Equal(created, map[string]int{"runsc": 3, "oci": 3}) {
		t.Errorf("%d drivers were compared, with these sandboxes: %v", len(result.Drivers), created)
	}
	for _, d := range result.Drivers {
		if !slices.Equal(slices.Sorted(maps.Keys(d.Times)), []string{"command", "computation", "files", "processes", "start"}) || slices.Min(slices.Collect(maps.Values(d.Times))) <= 0 {
			t.Errorf("the times of %s are %v", d.Driver, d.Times)
		}
	}

	// This command fails only under gVisor, which lacks the file.
	expect(compare(result.Host, "--", "sh", "-c", "test -e /proc/self/sched || exit 7"), 2, `(?m)^files +\d+ ms \(1\.0x\) +failed$`, "driver runsc: workload command: exit status 7")
	expect(compare("--template", "absent"), 4, "^$", "absent")
	expect(compare("absent"), 4, "^$", "absent")
	expect(compare("sh", "-o", "table", "true"), 2, "^$", "wrong number of arguments")

	// The first signal usually arrives during the create, and the second during a workload.
	isRunning := func(s client.Sandbox) bool { return s.Status == client.SandboxRunning }
	for signal, ready := range map[syscall.Signal]func(client.Sandbox) bool{syscall.SIGTERM: isLeft, syscall.SIGINT: isRunning} {
		cmd := c.SlowCommand(c.Dir, "host", "compare", "--", "sh", "-c", "busybox sleep 3600")
		var stderr strings.Builder
		cmd.Stderr = &stderr
		c.Check(cmd.Start())
		c.Eventually("the comparison has a sandbox", func() bool { return slices.ContainsFunc(sandboxes(), ready) })
		c.Check(cmd.Process.Signal(signal))
		_ = cmd.Wait() // The next line checks its status.
		expect(cluster.Result{Code: cmd.ProcessState.ExitCode(), Stderr: stderr.String()}, 9, "", "interrupted")
	}
}
