package forks_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func TestExplicitSettingsOfCopiesWin(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Options{})
	c.AddTemplate("box", service.BusyboxImage(t, c.Registry), "--writable-layer-size", "32Mi", "--memory", "128Mi", "--cpu", "100m")
	run := func(args string) string { return strings.TrimSpace(c.Must(strings.Fields("sandbox " + args)...)) }
	source := run("create box --timeout 1h --idle-pause 1h --no-new-privs --cap-drop CHOWN --no-public-traffic --deny-out 192.0.2.1 -e A=old")
	run("timeout " + source + " 2h --on-timeout pause --auto-resume")
	snapshot := run("snapshot " + source)
	// expect checks that a copy differs from its source only by the replacements in changes.
	expect := func(id string, changes ...string) {
		t.Helper()
		s, err := c.Master.GetSandbox(t.Context(), id)
		c.Check(err)
		got := fmt.Sprintf("%d %s resume=%t %d public=%t denied=%d %s", s.Timeout, s.OnTimeout, s.AutoResume, s.IdlePauseMS,
			*s.Network.AllowPublicTraffic, len(s.Network.DenyOut), c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo A=$A"))
		if want := strings.NewReplacer(changes...).Replace("7200 pause resume=true 3600000 public=false denied=1 A=old\n"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		run("delete " + id)
	}
	const off = " --timeout never --on-timeout kill --auto-resume=false --idle-pause 0"
	expect(run("clone " + source))
	for _, command := range []string{"clone " + source, "create " + snapshot} {
		expect(run(command+off), "7200 pause resume=true 3600000", "-1 kill resume=false 0")
	}
	expect(run("create "+snapshot+" --shm-size 16Mi --no-public-traffic=false"), "public=false", "public=true")
	expect(run("create "+snapshot+" --count 1 --no-new-privs --timeout 0 --deny-out= -e A="), "7200", "-1", "denied=1", "denied=0", "old", "")
	for _, flag := range []string{"--no-new-privs=false", "--cap-drop=", "--read-only"} {
		if r := c.Try("sandbox", "create", snapshot, flag); !strings.Contains(r.Stderr, "different privileges") {
			t.Errorf("%s was not refused: %+v", flag, r)
		}
	}

	body := fmt.Sprintf(`{"templateID": %q, "timeout": 7200, "autoPause": true, "autoResume": {"enabled": false}, "network": {"denyOut": []}}`, snapshot)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Getenv("PADDOCK_PROXY_LISTEN")+"/sandboxes", strings.NewReader(body))
	c.Check(err)
	req.Host = "api.localhost"
	req.Header.Set("X-API-Key", c.APIKey)
	resp, err := http.DefaultClient.Do(req)
	c.Check(err)
	defer resp.Body.Close()
	var created struct{ SandboxID, Message string }
	if c.Check(json.NewDecoder(resp.Body).Decode(&created)); created.SandboxID == "" {
		t.Fatal(created.Message)
	}
	expect(created.SandboxID, "resume=true", "resume=false", "denied=1", "denied=0")
	run("delete " + source)
	c.Must("snapshot", "delete", snapshot)
}
