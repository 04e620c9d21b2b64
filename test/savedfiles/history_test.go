package savedfiles_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// history is one gVisor sandbox whose files change between saves.
type history struct {
	rig
	disk      hostdisk.Disk
	random    *rand.Rand
	id        string
	want      tree
	snapshots []snapshot
}

type snapshot struct {
	id   string
	want tree
}

func startHistory(t *testing.T) *history {
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles, Dir: hostdisk.ClusterDir(t), Env: []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=0"}})
	h := &history{rig: rig{c, t}, disk: hostdisk.Of(t, c), random: rand.New(rand.NewPCG(tier.Seed(t), 0))}
	h.AddTemplate("base", service.BusyboxImage(t, c.Registry, "sh", "cat", "chmod", "head", "ln", "rm", "dd", "sync"), "--writable-layer-size", "256Mi")
	id := h.run("sandbox", "create", "base")
	h.run("sandbox", "cp", runtimetest.Build(t, "test/savedfiles/filetree"), id+":/filetree")
	h.shell(id, "chmod 755 /filetree && /filetree change 1 500 && echo outdated >/victim")
	h.run("tpl", "commit", id, "--alias", "random")
	h.run("sandbox", "delete", id)
	return h
}

func (h *history) create() {
	h.id = h.run("sandbox", "create", "random")
	h.change()
}

// change also overwrites a part of a file, whose other pages the next save can reuse.
func (h *history) change() {
	h.shell(h.id, fmt.Sprintf("/filetree change %d 500 && dd if=/dev/urandom of=/large bs=5000 count=200 seek=%d conv=notrunc", h.random.Uint32(), h.random.IntN(1000)))
	h.want = h.list(h.id)
}

func (h *history) check(after string) {
	h.t.Helper()
	h.compare(after, h.want, h.list(h.id))
}

func TestHistoryOfSaves(t *testing.T) {
	tier.Long(t)
	h := startHistory(t)
	h.create()
	events := []func(){h.rollback, h.rollback, h.rollback, h.pause, h.pause, h.losePowerInBackup}
	for _, memory := range []bool{false, true} {
		snapshot := func() error {
			_, err := h.Master.CreateSnapshot(t.Context(), client.SnapshotRequest{SandboxID: h.id, Name: h.id, Memory: &memory})
			return err
		}
		pause := func() error {
			_, err := h.Master.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: h.id, Memory: &memory})
			return err
		}
		events = append(events, h.crash("save.pages", snapshot), h.crash("save.pages", pause), h.crash("pause.kept", pause), h.fullDisk(snapshot), h.fullDisk(pause))
	}
	for _, i := range h.random.Perm(len(events)) {
		h.snapshots = append(h.snapshots, snapshot{h.run("sandbox", "snapshot", h.id, fmt.Sprint("--memory=", h.random.IntN(2) == 0)), h.want})
		h.change()
		events[i]()
		h.limitSnapshots(4)
	}
	h.run("sandbox", "delete", h.id)
	h.limitSnapshots(0)
}

// limitSnapshots deletes random snapshots, each under a sandbox that has yet to read it.
func (h *history) limitSnapshots(limit int) {
	for len(h.snapshots) > limit {
		i := h.random.IntN(len(h.snapshots))
		s := h.snapshots[i]
		id := h.run("sandbox", "create", s.id)
		h.run("snapshot", "delete", s.id)
		h.compare("deletions of snapshots", s.want, h.list(id))
		h.run("sandbox", "delete", id)
		h.snapshots = slices.Delete(h.snapshots, i, i+1)
	}
}

func (h *history) rollback() {
	s := h.snapshots[h.random.IntN(len(h.snapshots))]
	h.run("sandbox", "rollback", h.id, s.id)
	h.want = s.want
	h.check("a rollback")
}

// pause saves a second time before the sandbox has read its files.
func (h *history) pause() {
	for _, filesOnly := range []bool{false, true} {
		h.run("sandbox", "pause", h.id)
		h.run("sandbox", "resume", h.id, fmt.Sprint("--files-only=", filesOnly))
	}
	h.check("two pauses")
}

// reconcile follows a save whose outcome is unknown.
func (h *history) reconcile(after string) {
	h.WaitReady()
	for _, id := range h.ReadySnapshots(h.id) {
		if !slices.ContainsFunc(h.snapshots, func(s snapshot) bool { return s.id == id }) {
			h.snapshots = append(h.snapshots, snapshot{id, h.want})
		}
	}
	h.awaitRunning()
	h.check(after)
}

func (h *history) awaitRunning() {
	h.Eventually("a running sandbox", func() bool {
		return h.Try("sandbox", "resume", h.id).Code == 0 && h.Try("sandbox", "exec", h.id, "--", "sh", "-c", ":").Code == 0
	})
}

func (h *history) awaitPaused() (s *client.Sandbox) {
	h.Eventually("a paused sandbox", func() bool {
		var err error
		s, err = h.Master.GetSandbox(h.t.Context(), h.id)
		return err == nil && s.Status == client.SandboxPaused
	})
	return s
}

// crash returns an event that kills the cubelet at a failpoint of a save.
func (h *history) crash(point string, save func() error) func() {
	return func() {
		cubelet := h.Spawn("cubelet", "cubelet", fail.Variable+"=cubelet."+point+"=crash")
		h.WaitReady()
		h.awaitRunning()
		done := make(chan error, 1)
		go func() { done <- save() }()
		h.Eventually("the crash at "+point, func() bool { return !cubelet.Running() })
		h.Spawn("cubelet", "cubelet")
		h.t.Logf("the save that crashed at %s returned %v", point, <-done)
		h.reconcile("a crash at " + point)
	}
}

// fullDisk returns an event that fills the disk during a save.
func (h *history) fullDisk(save func() error) func() {
	return func() {
		free := h.random.Int64N(1 << 20)
		err := h.disk.WhileFull(h.Process("cubelet"), free, true, save)
		if h.t.Logf("with %d bytes free, the save returned %v", free, err); err != nil && !errors.Is(err, fault.DiskFull) {
			h.t.Errorf("want %s", fault.DiskFull)
		}
		h.reconcile("a full disk")
	}
}

// losePowerInBackup kills the cubelet and the sandbox while a backup copies it. The synced files must remain.
func (h *history) losePowerInBackup() {
	_, record := h.disk.Sandbox(h.id)
	h.change()
	h.shell(h.id, "sync")
	cubelet := h.Spawn("cubelet", "cubelet", fail.Variable+"=cubelet.save.pages=crash")
	h.WaitReady()
	if got := h.Try("backup", "-"); got.Code == 0 {
		h.t.Error("the backup has succeeded without the sandbox")
	}
	h.Eventually("the crash in the copy", func() bool { return !cubelet.Running() })
	h.Check(record.Kernel.Kill())
	h.Eventually("the sandbox's end", func() bool { return !record.Kernel.Alive() })
	h.Spawn("cubelet", "cubelet")
	h.awaitPaused()
	h.reconcile("a loss of power during a backup")
}
