package combined

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/client"
)

// model is what the API has acknowledged. It leaves hosts and the moments of idle pauses to the servers.
type model struct {
	tenants   []*tenant
	sandboxes []*sandbox
	snapshots []*snapshot
	volumes   []*volume
	waiters   []*waiter
}

type tenant struct {
	*client.Client
	name string
}

// settings are what the API shows of a sandbox's options.
type settings struct {
	recordedTask         string // the task that it records or replays
	units, diskBytes     int64
	gpus                 int64
	timeout, idlePauseMS int64
	onTimeout            string
	autoResume           bool
	extraPort            bool
	privateNetwork       bool
}

func settingsOf(s client.Sandbox) settings {
	return settings{
		units: s.MemBytes / unitBytes, diskBytes: s.DiskBytes, gpus: s.GPUs, timeout: s.Timeout, idlePauseMS: s.IdlePauseMS,
		onTimeout: cmp.Or(s.OnTimeout, client.OnTimeoutKill), autoResume: s.AutoResume, extraPort: slices.Contains(s.Ports, extraPort),
		privateNetwork: s.Network != nil && slices.Contains(s.Network.AllowOut, privateNetwork),
		recordedTask:   recordedTask(s.NamedVolumes),
	}
}

// The files that the model follows.
const (
	diskFile     = "/tmp/note"
	memoryFile   = "/dev/shm/note"
	volumeFile   = "/data/note"
	readOnlyFile = "/shared/note"
)

// state is what a copy inherits.
type state struct {
	settings
	disk, memory string // the contents of diskFile and memoryFile; empty if nothing is promised
	reads        *volume
	readOnlyNote string

	pinned       bool // only some hosts suit it
	hostMount    bool
	capability   bool
	readOnlyRoot bool
	e2b          *client.E2BOptions
}

func (s *state) pausesFilesOnly() bool { return s.e2b != nil && s.e2b.PauseFilesOnly }

func (s *state) loseMemory() {
	if s.memory = ""; s.readOnlyRoot { // its /tmp is memory too
		s.disk = ""
	}
}

type sandbox struct {
	state
	id, requestID string
	tenant        *tenant
	name, label   string
	onlyHost      string // set if its create has named one host
	volume        *volume
	origin        *snapshot // that it may roll back to, besides its own
	pausedBy      string    // empty while it is running or idle
}

// Values of pausedBy.
const (
	byRequest = "request"
	byTimeout = "timeout"
	byFailure = "failure"
)

// phases has those that a sandbox may show between steps, by pausedBy.
var phases = map[string][]string{"": {"running", "idling", "idle", "waking"}, byRequest: {"paused"}, byTimeout: {"timed_out"}}

// seesVolume reports whether it has a writable volume that is not a recording.
func (s *sandbox) seesVolume() bool { return s.volume != nil && s.recordedTask == "" }

// files returns the promised contents by path.
func (s *sandbox) files() map[string]string {
	files := map[string]string{diskFile: s.disk, memoryFile: s.memory, readOnlyFile: s.readOnlyNote}
	if s.seesVolume() {
		files[volumeFile] = s.volume.note
	}
	maps.DeleteFunc(files, func(_, note string) bool { return note == "" })
	return files
}

func (s *sandbox) wakesOnUse() bool {
	return s.pausedBy == "" || s.pausedBy == byTimeout && s.autoResume
}

type snapshot struct {
	state
	id         string
	uniqueName string // empty if other snapshots may have its name
	source     *sandbox
}

type volume struct {
	name, note string
	tenant     *tenant
}

func (m *model) sandboxesOf(t *tenant) []*sandbox {
	return filter(m.sandboxes, func(s *sandbox) bool { return s.tenant == t })
}

func (m *model) snapshotsOf(t *tenant) []*snapshot {
	return filter(m.snapshots, func(n *snapshot) bool { return n.source.tenant == t })
}

func (m *model) volumesOf(t *tenant) []*volume {
	return filter(m.volumes, func(v *volume) bool { return v.tenant == t })
}

func (m *model) waitersOf(t *tenant) []*waiter {
	return filter(m.waiters, func(x *waiter) bool { return x.tenant == t })
}

// shown returns the sandboxes that the API lists, by ID.
func (w *world) shown() map[string]client.Sandbox {
	list, err := w.operator.ListSandboxes(w.ctx, client.SandboxQuery{})
	w.check(err)
	byID := map[string]client.Sandbox{}
	for _, s := range list {
		byID[s.SandboxID] = s
	}
	return byID
}

func (w *world) show(s *sandbox) client.Sandbox {
	shown, err := w.operator.GetSandbox(w.ctx, s.id)
	w.check(err)
	return *shown
}

func (w *world) awaitSandbox(s *sandbox, what string, ok func(client.Sandbox) bool) (shown client.Sandbox) {
	w.t.Helper()
	w.await(s.id+" to be "+what, func() error {
		w.helpMoves()
		shown = w.show(s)
		return unless(ok(shown), "it is %s", asJSON(shown))
	})
	return shown
}

func isPaused(s client.Sandbox) bool { return s.Status == client.SandboxPaused && !s.Idle }
func isAsleep(s client.Sandbox) bool { return s.Status == client.SandboxPaused && s.Idle }

func isDurable(d *client.Durability) bool { return d != nil && d.Status == client.DurableStored }

func asJSON(v any) []byte {
	text, _ := json.Marshal(v) // the API's types always encode
	return text
}

// compare waits until the API shows the model's objects and no others.
func (w *world) compare() {
	w.await("the API to match the model", func() error {
		w.adoptWaiters()
		w.readEvents()
		return errors.Join(w.compareSandboxes(), w.compareStorage())
	})
}

func (w *world) compareSandboxes() (err error) {
	all := w.shown()
	for _, s := range w.sandboxes {
		shown, ok := all[s.id]
		if delete(all, s.id); !ok {
			w.failf("%s has ended: %s", s.id, w.show(s).Reason)
		}
		if got := settingsOf(shown); got != s.settings || shown.Tenant != s.tenant.name || s.label != "" && shown.Labels["mark"] != s.label {
			w.failf("%s has %+v and the labels %v; want %+v and %q", s.id, got, shown.Labels, s.settings, s.label)
		}
		if shown.Name != s.name {
			w.failf("%s has the name %q; want %q", s.id, shown.Name, s.name)
		}
		if ok = isPaused(shown); s.pausedBy == "" {
			ok = shown.Status == client.SandboxRunning || shown.Idle && s.idlePauseMS > 0 || shown.Moving && w.draining
		}
		ok = ok && (slices.Contains(phases[s.pausedBy], shown.Phase) || shown.Moving || shown.Evicted && shown.Phase == "stored")
		err = errors.Join(err, unless(ok, "%s should be paused by %q, and is %s", s.id, cmp.Or(s.pausedBy, "nothing"), asJSON(shown)), w.events.match(shown))
	}
	for id, s := range all {
		err = errors.Join(err, fmt.Errorf("no caller knows of %s, which is %s", id, s.Status))
	}
	return err
}

func (w *world) compareStorage() error {
	snapshots, err := w.operator.ListSnapshots(w.ctx, "")
	w.check(err)
	volumes, err := w.operator.ListVolumes(w.ctx)
	w.check(err)
	got, want := map[string]string{}, map[string]string{}
	for _, n := range snapshots {
		if n.Status != client.StatusFailed { // those stay for a day, and hold nothing
			got[n.SnapshotID] = n.Status
		}
	}
	for _, n := range w.snapshots {
		want[n.id] = client.StatusReady
	}
	for _, v := range volumes {
		got[v.Name] = cmp.Or(v.SandboxID, v.Status)
	}
	for _, v := range w.volumes {
		if want[v.name] = client.VolumeAvailable; w.holder(v) != nil {
			want[v.name] = w.holder(v).id
		}
	}
	return unless(maps.Equal(got, want), "the snapshots and volumes are %v, want %v", got, want)
}

// finish reads every file once more, deletes everything, and checks that nothing is left.
func (w *world) finish() {
	w.step(operation{name: "delete everything", run: func(w *world) {
		for len(w.waiters) > 0 {
			w.serveWaiter()
		}
		for len(w.sandboxes) > 0 {
			s := w.use(w.sandboxes[0])
			w.read(w.usable(s))
			w.delete(s)
		}
		for _, n := range w.snapshots {
			w.deleteSnapshot(n)
		}
		for _, v := range w.volumes {
			w.deleteVolume(v)
		}
	}})
	for _, t := range w.tenants {
		templates, err := t.ListTemplates(w.ctx, client.TemplateQuery{})
		w.check(err)
		for _, own := range filter(templates, func(d client.Template) bool { return d.Tenant == t.name }) {
			w.await("the delete of a template", func() error { return t.DeleteTemplate(w.ctx, own.TemplateID) })
		}
		w.await("an unused quota", func() error {
			used, queue := w.usage(t), w.queue(t)
			return unless(used == client.TenantHoldings{} && len(queue) == 0, "%s uses %+v, and waits for %+v", t.name, used, queue)
		})
	}
	for _, id := range hostIDs {
		w.await("an empty "+id, func() error { return errors.Join(w.clearQuarantine(id), w.checkEmpty(id)) })
	}
	w.t.Logf("%d steps, %d sandboxes", w.steps, len(w.events.sandboxes))
}

func (w *world) usage(t *tenant) client.TenantHoldings {
	report, err := t.GetTenantUsage(w.ctx, client.TenantUsageQuery{})
	w.check(err)
	return report.Data[0].Current
}
