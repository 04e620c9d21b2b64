package portable

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is missing from:\n%s", part, text)
		}
	}
}

// An operator drains one host into the other, and then loses that one.
func TestDrainAndRemove(t *testing.T) {
	mounted, proxy := t.TempDir(), service.FreeAddr(t)
	c := rig.New(t, rig.Options{Hosts: 2, Env: []string{"PADDOCK_HOST_MOUNTS=" + mounted + ":ro", "PADDOCK_DURABLE_STATE=off", "PADDOCK_PROXY_LISTEN=" + proxy}})
	c.Role("proxy")
	create := func(flags ...string) string {
		return c.Must(append([]string{"sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi"}, flags...)...)
	}
	shell := func(id, script string) string {
		return c.Must("sandbox", "exec", "--timeout", "4m", id, "--", "sh", "-ec", script)
	}
	get := func(id, status, host string) *client.Sandbox {
		t.Helper()
		s, err := c.API.GetSandboxWithTokens(t.Context(), id)
		if err != nil || s.Status != status || s.HostID != host || s.Moving {
			t.Fatalf("want %s on %q, got %+v, %v", status, host, s, err)
		}
		return s
	}
	rejected := func(args ...string) string {
		t.Helper()
		_, stderr, err := c.Try(args...)
		if err == nil {
			t.Fatalf("%q succeeds:\n%s", args, stderr)
		}
		return stderr
	}

	c.Must("host", "cordon", "host1")
	for _, name := range []string{"held", "free"} {
		c.Must("volume", "create", name, "--size", "16Mi")
	}
	_, notice, err := c.Try("volume", "persist", "free")
	c.Check(err)
	contains(t, notice, "no data to store yet")
	running, paused := create("--volume", "held:/data", "--timeout", "30m"), create()
	contains(t, rejected("volume", "persist", "held"), "pause --durable "+running)
	pinned := create("--volume", "free:/data", "--mount", mounted+":/mnt:ro")
	shell(running, "echo served >/data/index.html; httpd -p 8080 -h /data")
	c.Must("sandbox", "url", running, "8080")
	shell(paused, "echo in the root >/root/file")
	snapshot := c.Must("sandbox", "snapshot", paused)
	c.Must("sandbox", "pause", paused)
	c.Must("sandbox", "refresh", running, "--duration", "1h")
	before := get(running, "RUNNING", "host0")

	// With nowhere to go, everything is named and nothing is paused.
	contains(t, rejected("host", "drain", "host0", "--move", "--force"), "exclude each other")
	contains(t, rejected("host", "drain", "host0", "--move", "--wait"), "cannot move running sandbox "+running, "cannot move snapshot "+snapshot, "not drained")
	if s := get(running, "RUNNING", "host0"); s.Generation != before.Generation {
		t.Fatal("a sandbox that could not move was paused")
	}

	// The master dies as it pauses the running sandbox, and its successor finishes the drain.
	c.Master.Start("PADDOCK_FAILPOINTS=master.life.after_host=crash")
	_, _, _ = c.Try("host", "uncordon", "host1") // the master may die before it responds
	c.Eventually("the crash of the master", func() error {
		if c.Master.Running() {
			return errors.New("it runs")
		}
		return nil
	})
	c.Master.Start()
	contains(t, shell(running, "cat /data/index.html"), "served") // waits for the move
	c.Eventually("a drain that only the host mount blocks", func() error {
		d, err := c.API.GetHostDrain(t.Context(), "host0")
		if err == nil && (d.Move.Pending > 0 || len(d.Move.Blocked) != 1 || d.Move.Blocked[0].ID != pinned) {
			err = fmt.Errorf("%+v", d.Move)
		}
		return err
	})
	contains(t, c.Must("host", "info", "host0"), "4 of 6 done", "running sandbox "+pinned, "mount")
	shell(pinned, "echo in the volume >/data/file")
	c.Must("sandbox", "delete", pinned)
	c.Must("host", "drain", "host0", "--move", "--wait", "--timeout", "4m")
	c.Eventually("an empty host", c.Hosts[0].CheckEmpty)
	get(paused, "PAUSED", "host1")
	if s := get(running, "RUNNING", "host1"); s.AccessToken != before.AccessToken || s.EndAt < before.EndAt {
		t.Errorf("the move changed %+v into %+v", before, s)
	}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+proxy, nil)
	c.Check(err)
	request.Host = "8080-" + running + ".localhost"
	response, err := http.DefaultClient.Do(request)
	c.Check(err)
	page, err := io.ReadAll(response.Body)
	c.Check(errors.Join(err, response.Body.Close()))
	contains(t, string(page), "served")

	// The second host is lost, with current copies, an outdated one, and a sandbox that has none.
	c.Must("sandbox", "pause", "--durable", paused, running)
	c.Must("snapshot", "persist", snapshot)
	c.Must("volume", "persist", "free")
	contains(t, c.Must("sandbox", "info", paused), "yes, stored as of 2")
	c.Must("sandbox", "resume", running)
	shell(running, "echo later >/data/index.html")
	local := create()
	c.Hosts[1].Wipe()
	c.Master.Start(rig.Impatient)
	c.Hosts[1].Await("unknown")
	contains(t, rejected("sandbox", "resume", "--allow-outdated", running), "host remove --force host1")
	_, report, err := c.Try("host", "remove", "--force", "host1")
	c.Check(err)
	contains(t, report, "kept paused sandbox "+paused, "kept paused sandbox "+running, "--allow-outdated "+running, "kept snapshot "+snapshot, "(free)", "lost running sandbox "+local)
	if strings.Count(report, "  lost ") != 1 {
		t.Errorf("more than one item is lost:\n%s", report)
	}
	c.Master.Start()
	c.Must("host", "uncordon", "host0")
	c.Hosts[0].Await("healthy")
	contains(t, rejected("sandbox", "resume", running), "--allow-outdated")
	for _, verb := range []string{"restore", "persist"} {
		contains(t, rejected("volume", verb, "held"), "resume --allow-outdated "+running)
	}
	c.Must("sandbox", "resume", "--allow-outdated", running)
	c.Must("sandbox", "resume", paused)
	contains(t, shell(running, "pidof httpd; cat /data/index.html"), "served")
	contains(t, shell(paused, "cat /root/file"), "in the root")
	contains(t, shell(c.Must("sandbox", "create", snapshot), "cat /root/file"), "in the root")
	contains(t, shell(create("--volume", "free:/data"), "cat /data/file"), "in the volume")
}

func TestDrainThatFailsLeavesSandboxesRunning(t *testing.T) {
	tier.Long(t)
	c := rig.New(t, rig.Options{Hosts: 2, Shared: true})
	created, err := c.API.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: rig.Template, Containers: small})
	c.Check(err)
	id, home := created.SandboxID, c.Host(created.HostID)
	c.Must("sandbox", "exec", id, "--", "httpd", "-p", "8080")
	await := func(what string, ok func(client.Sandbox) bool) {
		t.Helper()
		c.Eventually(what, func() error {
			all, err := c.API.ListSandboxes(t.Context(), client.SandboxQuery{})
			if err == nil && !slices.ContainsFunc(all, ok) {
				err = fmt.Errorf("%+v", all)
			}
			return err
		})
	}
	blockedBy := func(reason string) {
		t.Helper()
		_, report, _ := c.Try("host", "drain", home.ID, "--move", "--wait")
		contains(t, report, "cannot move", id, reason, "not drained")
		c.Must("host", "uncordon", home.ID)
		await("a sandbox that runs where it was", func(s client.Sandbox) bool { return s.Status == client.SandboxRunning && s.HostID == home.ID })
	}

	c.Master.Start(rig.Impatient)
	home.Partition()
	home.Await("unknown")
	blockedBy("no heartbeats")
	home.Heal()
	c.Master.Start()

	c.S3.Partition()
	blockedBy("store_unavailable")
	if log := c.Must("audit"); strings.Contains(log, "sandbox.pause") {
		t.Errorf("a move that could not succeed paused the sandbox:\n%s", log)
	}
	c.S3.Heal()

	// A user's pause overrides the drain's duty to resume.
	c.Master.Start("PADDOCK_FAILPOINTS=master.durable.after_upload=hang")
	c.Must("host", "drain", home.ID, "--move")
	await("a move", func(s client.Sandbox) bool { return s.Moving })
	c.Must("sandbox", "pause", id)
	c.Master.Start()
	c.Must("host", "drain", home.ID, "--move", "--wait", "--timeout", "4m")
	await("a paused sandbox on the other host", func(s client.Sandbox) bool { return s.Status == client.SandboxPaused && s.HostID != home.ID })
	c.Must("sandbox", "resume", id)
	c.Must("sandbox", "exec", id, "--", "pidof", "httpd")
}
