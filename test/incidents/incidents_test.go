// Package incidents_test causes each kind of incident, and looks for it wherever a user would.
package incidents_test

import (
	"bufio"
	"cmp"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/incidents/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

type world struct {
	*cluster.Cluster
	outside *rig.World
}

func newWorld(t *testing.T) world {
	tier.Long(t)
	w := rig.New(t, "8G")
	w.Cluster = cluster.Start(t, cluster.Options{Env: w.Env, Dir: w.Dir})
	w.Cluster.AddTemplate("base", service.GitImage(t, w.Cluster.Registry, w.Internet.Files()...), "--writable-layer-size", "64Mi")
	return world{w.Cluster, w}
}

func (w world) create(flags ...string) string {
	return strings.TrimSpace(w.Must(append([]string{"sandbox", "create", "base", "--timeout", "1h"}, flags...)...))
}

func (w world) shell(id, script string) cluster.Result {
	return w.Try("sandbox", "exec", id, "--user", "root", "--", "sh", "-c", script)
}

// wantKinds checks the kinds of a sandbox's incidents, and that its list is complete.
func (w world) wantKinds(t *testing.T, id string, want ...string) {
	t.Helper()
	found, err := w.Master.SandboxIncidents(t.Context(), id, true)
	testkit.Must(t, err)
	var kinds []string
	for _, i := range found.List {
		kinds = append(kinds, i.Kind)
		if at, err := time.Parse(time.RFC3339, i.FirstAt); err != nil || time.Since(at).Abs() > time.Hour || i.Count < 1 || i.Detail == "" {
			t.Errorf("the incident %+v lacks its time, its count or its cause (%v)", i, err)
		}
	}
	if !slices.Equal(slices.Compact(kinds), want) || found.Incomplete != "" {
		t.Errorf("got %+v, want the kinds %q", found, want)
	}
}

func TestEachIncidentIsListed(t *testing.T) {
	w := newWorld(t)
	w.Must("volume", "create", "recording", "--size", "16Mi")
	w.Must("sandbox", "run", "base", "--record", "recording", "--", "sh", "-c", rig.Download)
	// A plain list of domains also uses the proxies and the resolver, and the other tests of these kinds record.
	flags := map[rig.Downloads][]string{
		rig.Record: {"--allow-out", rig.Mirror}, rig.Replay: {"--replay", "recording"}, rig.ReplayUnknown: {"--replay", "recording:unknown"},
	}
	for _, injection := range rig.Injections {
		t.Run(injection.Kind, func(t *testing.T) {
			w := world{w.For(t), w.outside}
			id, undo := w.create(flags[injection.Downloads]...), func() {}
			w.wantKinds(t, id)
			if injection.Inject != nil {
				undo = injection.Inject(t, w.outside, []string{id})
			}
			if r := w.shell(id, injection.Work); r.Code == 0 {
				t.Errorf("the work has not failed: %+v", r)
			}
			undo()
			w.Must("sandbox", "delete", id) // Nobody has asked for the list before its host gives it up.
			w.wantKinds(t, id, injection.Kind)
			if info := w.Must("sandbox", "info", id); !strings.Contains(info, " "+injection.Kind+": ") {
				t.Errorf("the info lacks the incident:\n%s", info)
			}
		})
	}

	t.Run("no incident", func(t *testing.T) {
		w := world{w.For(t), w.outside}
		id := w.create("--memory", "256Mi", "--disk", "32Mi", "--allow-out", "*.test")
		for _, work := range []string{
			"dd if=/dev/zero of=/dev/null bs=600M count=1 iflag=fullblock", "cat /dev/zero >/filler", // The caller has chosen both limits.
			"curl -fsS https://" + rig.Mirror + "/busy", "curl -fsS https://denied.example", "curl -fsS https://unknown.test",
		} {
			if r := w.shell(id, work); r.Code == 0 {
				t.Errorf("%s has not failed", work)
			}
		}
		w.wantKinds(t, id)
		w.Must("sandbox", "delete", id)
		w.wantKinds(t, id)
	})

	t.Run("the upstream proxy ends during a download", func(t *testing.T) {
		w := world{w.For(t), w.outside}
		id := w.create("--allow-out", rig.Mirror)
		download := w.Command("sandbox", "exec", id, "--", "curl", "-sSN", "https://"+rig.Mirror+"/endless")
		out, err := download.StdoutPipe()
		w.Check(cmp.Or(err, download.Start()))
		_, err = bufio.NewReader(out).ReadString('\n')
		w.Check(err)
		defer w.outside.StopUpstream()()
		if download.Wait() == nil {
			t.Error("the download has not failed")
		}
		w.wantKinds(t, id, client.IncidentUpstreamProxy)
		w.Must("sandbox", "delete", id)
	})

	t.Run("the list lasts", func(t *testing.T) {
		w := world{w.For(t), w.outside}
		id, offline := w.create("--replay", "recording"), w.create()
		w.shell(id, rig.Download+"-unknown")
		testkit.Eventually(t, "an event, although no client reads the list", func() bool {
			return strings.Contains(w.Must("events", id, "-o", "json"), client.IncidentDownloadMissed)
		})
		w.Process("up").Kill()
		w.Up()
		w.wantKinds(t, id, client.IncidentDownloadMissed, client.IncidentEgressProxy)
		w.wantKinds(t, offline)
		w.Must("sandbox", "pause", id)
		w.wantKinds(t, id, client.IncidentDownloadMissed, client.IncidentEgressProxy)
		w.Must("sandbox", "delete", id, offline)
	})
}

func TestALostHostIsAnIncident(t *testing.T) {
	tier.Long(t)
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles})
	c.AddTemplate("base", service.GitImage(t, c.Registry))
	w := world{Cluster: c}
	id := w.create()
	s, err := c.Master.GetSandbox(t.Context(), id)
	c.Check(err)
	c.Process("cubelet").Kill()
	if found, err := c.Master.SandboxIncidents(t.Context(), id, false); err != nil || found.Incomplete == "" {
		t.Errorf("without its host, the list is %+v (%v)", found, err)
	}
	c.Eventually("the silent host is removed", func() bool { return c.Try("host", "remove", "--force", s.HostID).Code == 0 })
	found, err := c.Master.SandboxIncidents(t.Context(), id, true)
	if err != nil || len(found.List) != 1 || found.List[0].Kind != client.IncidentHostLost || found.Incomplete == "" {
		t.Errorf("got %+v (%v)", found, err)
	}
}

func TestARestartTouchesOnlyThoseThatLookedUpAName(t *testing.T) {
	tier.Long(t)
	c := cluster.Start(t, cluster.Options{})
	c.AddTemplate("base", service.GitImage(t, c.Registry))
	w := world{Cluster: c}
	quiet, asking := w.create("--allow-internet-access"), w.create("--allow-internet-access")
	w.shell(asking, "while sleep 0.1; do git ls-remote http://name.test; done >/dev/null 2>&1 &")
	c.Process("up").Kill()
	testkit.Eventually(t, "the rules note a query that nothing answers", func() bool {
		rules, err := exec.CommandContext(t.Context(), "nft", "list", "sets").Output()
		return err == nil && regexp.MustCompile(`set unanswered \{[^}]*elements`).Match(rules)
	})
	c.Up()
	w.wantKinds(t, quiet)
	if info := c.Must("sandbox", "info", asking); !strings.Contains(info, "resolver was restarted") {
		t.Errorf("the info lacks the incident:\n%s", info)
	}
}
