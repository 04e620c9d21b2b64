package scale_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/scale"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// An eighth of large still fills every page, and the budget of every paced pass.
var large = scale.Size{Hosts: 16, Running: 1600, Sleeping: 12_000, Templates: 4800, Cached: 160, Queued: 4800, History: 12_000}

const (
	growth = 8
	// probed is what it takes, at most, to find that a template has many sandboxes.
	probed = 2000

	background = "the background tasks"
)

// growing are the routes whose responses cover all of something, with what that is. docs/reference/deployment.md lists them.
var growing = map[string]string{
	"/cube/sandbox/metrics":                     "the running sandboxes",
	"/cube/usage":                               "the running sandboxes",
	"/cube/lookup":                              "a search for a part of a name",
	"/cube/installation/runtimes":               "the durable copies with memory",
	"/cube/template/compat":                     "the templates",
	"/internal/meta/nodes/{node_id}/drain":      "one host's contents",
	"/internal/meta/nodes/{node_id}/quarantine": "one host's contents",
}

type reading struct {
	n       int64
	details string
	took    time.Duration
}

// TestReadsDoNotGrow fails if a route or a frequent task reads more of a larger installation.
func TestReadsDoNotGrow(t *testing.T) {
	// The longer tiers also cover the tasks that run every 15 seconds.
	tries, sweeps := tier.Size(2, 1, 1), tier.Size(8, 64, 64)
	for _, db := range []struct {
		name  string
		slack int64
		open  func(t *testing.T) (string, storetest.Meter)
	}{
		{"mariadb", 100, func(t *testing.T) (string, storetest.Meter) {
			dsn := service.OwnMariaDB(t).DSN
			return dsn, storetest.MeterMariaDB(t, dsn)
		}},
		{"sqlite", 80, func(t *testing.T) (string, storetest.Meter) {
			return storetest.MigratedSQLite(t, service.SQLiteFile(t)), storetest.MeterSQLite(t)
		}},
	} {
		t.Run(db.name, func(t *testing.T) {
			var at [2]map[string]reading
			for i, size := range []scale.Size{large.Part(growth), large} {
				t.Run([]string{"small", "large"}[i], func(t *testing.T) {
					dsn, meter := db.open(t)
					at[i] = measure(newRig(t, dsn, size), meter, tries, sweeps)
				})
			}
			for _, name := range slices.Sorted(maps.Keys(at[1])) {
				small, big := at[0][name], at[1][name]
				if strings.Contains(name, "a common template") {
					big.n -= probed
				}
				if name == background && big.took > small.took { // a busy machine delays the sweeps, but not the tasks on timers
					big.n = big.n * int64(small.took) / int64(big.took)
				}
				if t.Logf("%s: %d, %d", name, small.n, big.n); big.n > 2*small.n+db.slack {
					t.Errorf("%s reads %d, and %d of an installation that is %d times as large\n%s", name, small.n, big.n, growth, big.details)
				}
			}
		})
	}
}

// measure reads the cost of each kind of work. It watches the background work for that many sweeps in each try.
func measure(r *rig, meter storetest.Meter, backgroundTries, sweeps int) map[string]reading {
	readings := map[string]reading{}
	// The least of a few tries leaves out a summary or a view that one of them has refreshed.
	note := func(name string, tries int, work func()) {
		for try := range tries {
			start := time.Now()
			if n, details := meter(work); try == 0 || n < readings[name].n {
				readings[name] = reading{n, details, time.Since(start)}
			}
		}
	}
	stop := r.run()
	testkit.Eventually(r.t, "the master has compared the object store", func() bool { return r.count(`SELECT COUNT(*) FROM installation_location`) > int64(r.Hosts) })
	r.awaitSweeps(8)
	note(background, backgroundTries, func() { r.awaitSweeps(sweeps) })
	stop()

	// Each template now counts as that of a pulled image.
	must(r.t, r.Exec(r.t.Context(), `INSERT INTO image_template (template_id, image_key, used_us) SELECT id, {{id}}, ? FROM definition`, time.Now().UnixMicro()))
	r.newMaster()
	for name, call := range r.reads() {
		note(name, 3, call)
	}
	for _, w := range r.writes() {
		note(w.name, 8, func() { must(r.t, w.call(r.t.Context())) })
	}
	return readings
}

// reads returns a call of every GET route of the API's document with each kind of key, and of the lists with filters.
func (r *rig) reads() map[string]func() {
	var document struct {
		Paths map[string]struct {
			Get *struct {
				Parameters []struct {
					Name, In string
					Required bool
				}
			}
		}
	}
	must(r.t, yaml.Unmarshal(api.Master, &document))
	sleeper, job := own(r.History), scale.ID("job-", own(r.Templates+r.Queued-10))
	values := map[string]string{
		"sandbox_id": scale.ID("i", sleeper+r.Sleeping/7*7+7), "template_id": scale.ID("tpl-", 1), "artifact_id": scale.ID("rfs-", 1), "job_id": job, "build_id": job, "node_id": "host-001", "limit": "20", "ref": "a-name",
		"image": "registry.invalid/absent:1",
	}
	targets := map[string]string{"a queued job": "/cube/template/from-image?job_id=" + job, "a template": roleapi.PathTemplate + "?template_id=" + values["template_id"]}
	for path, item := range document.Paths {
		if item.Get == nil || growing[path] != "" {
			continue
		}
		target, query := path, url.Values{}
		for _, p := range item.Get.Parameters {
			value := values[p.Name]
			if value == "" {
				value = "1"
			}
			if p.In == "path" {
				target = strings.Replace(target, "{"+p.Name+"}", value, 1)
			} else if p.Required || p.Name == "limit" {
				query.Set(p.Name, value)
			}
		}
		targets[path] = target + "?" + query.Encode()
	}
	for name, filter := range map[string]string{
		"a total": "count=true", "a total with the terminated": "all=true&count=true", "a rare label": "count=true&label=app=agent&label=session=" + strings.TrimLeft(scale.ID("", sleeper)[2:12], "0"),
		"a common label": "label=app=agent", "a missing label": "label=app=none", "the running and idle": "state=RUNNING&idle_as_running=true&count=true",
		"the paused but not idle": "state=PAUSED&idle_as_running=true", "a common template": "template_id=" + values["template_id"], "an unused template": "template_id=" + scale.ID("tpl-", own(50)),
	} {
		targets["a list with "+name] = roleapi.PathSandboxList + "?limit=20&" + filter
	}
	targets[roleapi.PathSandboxFind+" with the end of an ID"] = roleapi.PathSandboxFind + "?ref=89abcdef"
	calls := map[string]func(){}
	for name, target := range targets {
		for who, key := range map[string]string{"tenant": r.Keys[0], "operator": scale.OperatorKey} {
			calls[name+" for the "+who] = func() {
				if status := r.get(target, key); status != http.StatusOK && !strings.HasPrefix(name, "/") {
					r.t.Errorf("%s: status %d", name, status)
				}
			}
		}
	}
	return calls
}

func (r *rig) get(target, key string) int {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url+target, nil)
	must(r.t, err)
	q.Header.Set(roleapi.HeaderAPIKey, key)
	resp, err := http.DefaultClient.Do(q)
	must(r.t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body) // a route that needs a real host breaks off
	return resp.StatusCode
}

type write struct {
	name string
	call func(context.Context) error
}

// writes returns the frequent writes, in an order in which each finds a sandbox for each of its tries.
func (r *rig) writes() []write {
	var created []string
	var requests int64
	sleeper, turn := r.History+100, 0
	next := func() string { turn++; return created[turn%len(created)] }
	create := func(change func(*client.SandboxCreateRequest)) func(context.Context) error {
		return func(ctx context.Context) error {
			requests++
			q := scale.Request(requests)
			change(&q)
			resp, err := r.tenant.CreateSandbox(ctx, q)
			if !resp.Reused {
				created = append(created, resp.SandboxID)
			}
			return err
		}
	}
	return []write{
		{"heartbeats", r.Fleet.Report},
		{"a create", create(func(*client.SandboxCreateRequest) {})},
		{"a spread create", create(func(q *client.SandboxCreateRequest) {
			q.Labels["team"] = "a"
			q.Affinity = &client.Affinity{Spread: []client.SpreadConstraint{{Key: scheduler.LabelZone, MaxSkew: 1, Labels: map[string]string{"team": "a"}}}}
		})},
		{"a named create", create(func(q *client.SandboxCreateRequest) { q.Name, q.Reuse = fmt.Sprint("box-", requests), true })},
		{"a reuse", create(func(q *client.SandboxCreateRequest) { q.Name, q.Reuse = "shared", true })},
		{"a find by the end of an ID", func(ctx context.Context) error {
			_, err := r.tenant.FindSandbox(ctx, created[0][17:])
			return err
		}},
		{"a pause", func(ctx context.Context) error {
			sleeper = own(sleeper + 1)
			_, err := r.tenant.PauseSandbox(ctx, client.PauseRequest{SandboxID: scale.ID("i", sleeper+r.Sleeping/7*7-49)})
			return err
		}},
		{"a resume", func(ctx context.Context) error {
			id := next()
			_, err := r.tenant.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})
			if err == nil {
				_, err = r.tenant.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})
			}
			return err
		}},
		{"transitions that share commits", func(ctx context.Context) error {
			var all errgroup.Group
			for i, n := r.History+200, 0; n < 24; n++ {
				i = own(i + 1)
				id := scale.ID("i", i)
				all.Go(func() error {
					_, err := r.tenant.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: id})
					if err == nil {
						_, err = r.tenant.PauseSandbox(ctx, client.PauseRequest{SandboxID: id})
					}
					return err
				})
			}
			return all.Wait()
		}},
		{"a timeout", func(ctx context.Context) error {
			_, err := r.tenant.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: next(), Timeout: 600})
			return err
		}},
		{"new labels", func(ctx context.Context) error {
			_, err := r.tenant.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: next(), Labels: &map[string]string{"new": "label"}})
			return err
		}},
		{"a delete", func(ctx context.Context) error { return r.tenant.DeleteSandbox(ctx, next()) }},
	}
}
