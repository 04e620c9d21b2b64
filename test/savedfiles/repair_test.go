package savedfiles_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// repairs is a sandbox with a file that holds a marker, on a cluster of one host.
type repairs struct {
	rig
	disk       hostdisk.Disk
	id, marker string
}

func TestDamagedSnapshot(t *testing.T) {
	run := startRepairs(t, "runsc")
	run("without a copy", func(r *repairs) { r.refusedRollback(r.rot) })
	run("with shared packs", func(r *repairs) { r.sharedPacks("--memory=true") })
	run("removed", func(r *repairs) { r.everyUse(r.remove(".")) })
}

func TestRepairsOnGVisor(t *testing.T) {
	tier.Long(t)
	run := startRepairs(t, "runsc")
	for _, files := range []string{"files/*.pack", "files/index*", "files/list*", "memory/*.pack", "memory/checkpoint.img", "memory/checksums.json"} {
		run("truncated "+files, func(r *repairs) { r.refusedRollback(r.truncate(files)) })
	}
	for _, files := range []string{"files", "memory"} {
		run("removed "+files, func(r *repairs) { r.refusedRollback(r.remove(files)) })
	}
	run("shared packs of files", func(r *repairs) { r.sharedPacks("--memory=false") })
	run("truncated snapshot", func(r *repairs) { r.everyUse(r.truncate("memory/*.img")) })
	run("paused with a truncated pack", func(r *repairs) { r.paused(r.truncate("files/*.pack")) })
	run("paused without memory", func(r *repairs) { r.paused(r.remove("memory")) })
	run("idle", (*repairs).idle)
	commonRepairs(run)
}

func TestRepairsOnOCI(t *testing.T) {
	tier.Long(t)
	run := startRepairs(t, "oci")
	run("altered layer", func(r *repairs) { r.refusedRollback(r.rot) })
	run("truncated layer", func(r *repairs) { r.refusedRollback(r.truncate("layer.tar")) })
	run("altered snapshot", func(r *repairs) { r.everyUse(r.rot) })
	run("paused with an altered layer", func(r *repairs) { r.paused(r.rot) })
	commonRepairs(run)
}

func commonRepairs(run func(string, func(*repairs))) {
	run("outdated copy", (*repairs).outdated)
	run("read-only volume", (*repairs).readOnlyVolume)
	run("several pages", (*repairs).severalPages)
	run("metadata", (*repairs).metadata)
}

func startRepairs(t *testing.T, driver string) (run func(string, func(*repairs))) {
	c := cluster.Start(t, cluster.Options{Roles: cluster.SandboxRoles, Driver: driver, Env: []string{"PADDOCK_WARM_MAX_PER_TEMPLATE=0"}})
	c.AddTemplate("base", service.BusyboxImage(t, c.Registry, "sh", "cat"), "--writable-layer-size", "32Mi")
	return func(name string, test func(*repairs)) {
		t.Run(name, func(t *testing.T) {
			r := &repairs{rig: rig{c.For(t), t}, disk: hostdisk.Of(t, c), marker: rand.Text()}
			r.start()
			test(r)
		})
	}
}

func (r *repairs) start(flags ...string) {
	r.id = r.run(append([]string{"sandbox", "create", "base"}, flags...)...)
	r.deleteLater("sandbox", r.id)
	r.shell(r.id, "echo "+r.marker+" >/file")
}

func (r *repairs) deleteLater(kind, id string) {
	r.t.Cleanup(func() { _ = r.CommandContext(context.Background(), kind, "delete", id).Run() }) // it may be gone
}

func (r *repairs) snapshot(flags ...string) string {
	id := r.run(append([]string{"sandbox", "snapshot", r.id}, flags...)...)
	r.deleteLater("snapshot", id)
	return id
}

// rot alters the marker in the saved files below dir, and keeps their times.
func (r *repairs) rot(dir string) {
	paths := slices.DeleteFunc(r.disk.Find(dir, []byte(r.marker)), func(path string) bool { return filepath.Base(filepath.Dir(path)) == "memory" })
	r.each(paths, func(path string, info os.FileInfo) error {
		data, err := os.ReadFile(path)
		r.Check(err)
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		r.Check(err)
		_, err = f.WriteAt([]byte("?"), int64(bytes.LastIndex(data, []byte(r.marker))))
		return errors.Join(err, f.Close(), os.Chtimes(path, time.Time{}, info.ModTime()))
	})
}

func (r *repairs) truncate(pattern string) func(dir string) {
	return func(dir string) {
		r.each(r.disk.Glob(dir, pattern), func(path string, info os.FileInfo) error { return os.Truncate(path, info.Size()/2) })
	}
}

func (r *repairs) remove(name string) func(dir string) {
	return func(dir string) { r.Check(os.RemoveAll(filepath.Join(dir, name))) }
}

func (r *repairs) each(paths []string, change func(string, os.FileInfo) error) {
	if len(paths) == 0 {
		r.t.Fatal("there is no file to damage")
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		r.Check(err)
		r.Check(change(path, info))
	}
}

func (r *repairs) hasMarker(id, path string) {
	r.t.Helper()
	if got := r.shell(id, "cat "+path); got != r.marker {
		r.t.Errorf("%s of %s has %q, want %q", path, id, got, r.marker)
	}
}

// checkCopies checks and deletes the sandboxes that a command makes.
func (r *repairs) checkCopies(args ...string) {
	r.t.Helper()
	for id := range strings.FieldsSeq(r.run(args...)) {
		r.hasMarker(id, "/file")
		r.run("sandbox", "delete", id)
	}
}

func (r *repairs) failsOnDamage(args ...string) {
	r.t.Helper()
	if got := r.Try(args...); got.Code == 0 || !strings.Contains(got.Stderr, damaged) {
		r.t.Fatalf("%v: got %+v, want %s", args, got, damaged)
	}
}

func (r *repairs) verifies(want ...string) client.VerifyReport {
	r.t.Helper()
	var report client.VerifyReport
	r.Check(json.Unmarshal([]byte(r.Try("verify", "--hosts", "-o", "json").Stdout), &report))
	if !slices.EqualFunc(report.Findings, want, func(f client.VerifyFinding, want string) bool { return f.Status+" "+f.Kind == want }) {
		r.t.Fatalf("got %+v, want %q", report.Findings, want)
	}
	return report
}

func (r *repairs) refusedRollback(damage func(dir string)) {
	snap := r.snapshot()
	r.shell(r.id, "cat /file >/later")
	damage(r.disk.Snapshot(snap))
	for range 2 { // before and after the damage is known
		r.failsOnDamage("sandbox", "rollback", r.id, snap)
		r.hasMarker(r.id, "/later")
	}
	if info := r.run("snapshot", "info", snap); !strings.Contains(info, damaged) {
		r.t.Errorf("the snapshot hides its damage: %s", info)
	}
	r.verifies("AT_RISK snapshot")
	r.failsOnDamage("snapshot", "persist", snap)
}

// sharedPacks repairs a snapshot that has no copy through one that has.
func (r *repairs) sharedPacks(memory string) {
	stored, other := r.snapshot(memory, "--durable"), r.snapshot(memory)
	r.run("sandbox", "rollback", r.id, other)
	r.rot(r.disk.Snapshot(stored))
	r.failsOnDamage("sandbox", "rollback", r.id, other)
	r.run("snapshot", "persist", stored)
	r.hasMarker(r.id, "/file")
	r.checkCopies("sandbox", "create", other)
	r.verifies()
	if info := r.run("snapshot", "info", other); strings.Contains(info, damaged) {
		r.t.Errorf("the snapshot still shows damage: %s", info)
	}
}

func (r *repairs) everyUse(damage func(dir string)) {
	snap := r.snapshot("--durable")
	r.shell(r.id, "echo later >/file")
	for _, use := range []func(){
		func() { r.checkCopies("sandbox", "create", snap, "--count", "3") },
		func() { r.checkCopies("sandbox", "create", snap) },
		func() { r.run("snapshot", "persist", snap) },
		func() { r.verifies("REPAIRED snapshot") },
		func() { r.run("sandbox", "rollback", r.id, snap) },
	} {
		damage(r.disk.Snapshot(snap))
		use()
		r.verifies()
	}
	r.hasMarker(r.id, "/file")
}

func (r *repairs) paused(damage func(dir string)) {
	for _, use := range []func(){
		func() { r.verifies("REPAIRED sandbox"); r.verifies() },
		func() { r.checkCopies("sandbox", "clone", r.id) },
		func() { r.run("sandbox", "resume", "--files-only", r.id) },
		func() {},
	} {
		r.run("sandbox", "pause", "--durable", r.id)
		damage(r.disk.Paused(r.id))
		use()
		r.run("sandbox", "resume", r.id)
		r.hasMarker(r.id, "/file")
	}
}

func (r *repairs) restart(role string, env ...string) {
	r.Process(role).Kill()
	r.Launch(role, env...)
	r.WaitReady()
}

func (r *repairs) idle() {
	r.restart("master", "PADDOCK_DURABLE_STATE=on")
	defer r.restart("master")
	r.run("volume", "create", "own", "--size", "16Mi")
	r.start("--idle-pause", "100ms", "--volume", "own:/data")
	r.shell(r.id, "cat /file >/dev/shm/file; cat /file >/data/file")
	db, err := sql.Open("sqlite", filepath.Join(r.DataDir, "paddock.db")+"?_pragma=busy_timeout(60000)")
	r.Check(err)
	defer db.Close()
	for _, path := range []string{"/dev/shm/file", "/data/file"} {
		// An idle sandbox is uploaded only every few minutes.
		_, err := db.Exec(`UPDATE sandbox SET created_us = 1 WHERE id = ?1; UPDATE durable_copy SET as_of_us = 1 WHERE id = ?1`, r.id)
		r.Check(err)
		r.Eventually("a durable idle pause", func() bool {
			s, err := r.Master.GetSandbox(r.t.Context(), r.id)
			return err == nil && s.Idle && s.Durable != nil && s.Durable.Status == client.DurableStored
		})
		r.remove("memory")(r.disk.Paused(r.id))
		errs := make(chan error, 3)
		for range cap(errs) {
			go func() {
				_, err := r.Master.Exec(r.t.Context(), client.ExecRequest{SandboxID: r.id, Command: []string{"cat", path}}, io.Discard, io.Discard)
				errs <- err
			}()
		}
		r.Check(errors.Join(<-errs, <-errs, <-errs))
		r.hasMarker(r.id, path)
	}
	r.run("sandbox", "delete", r.id)
	r.run("volume", "delete", "own")
}

func (r *repairs) outdated() {
	r.run("sandbox", "pause", "--durable", r.id)
	r.run("sandbox", "resume", r.id)
	r.run("sandbox", "pause", r.id)
	r.rot(r.disk.Paused(r.id))
	r.verifies("AT_RISK sandbox")
	r.failsOnDamage("sandbox", "pause", "--durable", r.id)
	r.failsOnDamage("sandbox", "resume", r.id)
	r.run("sandbox", "resume", "--allow-outdated", r.id)
	r.hasMarker(r.id, "/file")
}

func (r *repairs) readOnlyVolume() {
	r.run("sandbox", "delete", r.id)
	r.run("volume", "create", "data", "--size", "16Mi")
	r.deleteLater("volume", "data")
	r.start("--volume", "data:/data")
	r.shell(r.id, "cat /file >/data/file")
	r.run("sandbox", "delete", r.id)
	r.start("--volume", "data:/data:ro") // keeps the first file mounted
	cached := r.disk.Glob(r.disk.Dir, "volumes", "*.ro")[0]

	r.rot(cached)
	r.verifies("REPAIRED host")
	r.truncate(".")(cached)
	r.start("--volume", "data:/data:ro")
	r.hasMarker(r.id, "/data/file")

	snap := r.snapshot()
	r.Check(os.Remove(cached))
	r.run("sandbox", "rollback", r.id, snap)
	r.run("sandbox", "pause", r.id)
	r.truncate(".")(cached)
	r.run("sandbox", "resume", r.id)
	r.hasMarker(r.id, "/data/file")
}

func (r *repairs) severalPages() {
	const n = 9
	for range n {
		r.start()
		r.run("sandbox", "pause", r.id)
		r.snapshot()
	}
	if got := r.verifies().Checked["hosts"]; got != 1+2*n {
		r.t.Errorf("checked %d objects, want %d", got, 1+2*n)
	}
}

func (r *repairs) metadata() {
	stored, other := r.snapshot("--durable"), r.snapshot()
	r.truncate("kept.json")(r.disk.Snapshot(other))
	r.run("sandbox", "rollback", r.id, other)
	r.Process("cubelet").Kill()
	r.verifies("UNCHECKED host")
	r.truncate("kept.json")(r.disk.Snapshot(stored))
	r.restart("cubelet")
	r.checkCopies("sandbox", "create", stored)
	r.checkCopies("sandbox", "create", other)
}
