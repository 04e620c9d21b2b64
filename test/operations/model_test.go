package operations

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	maxSandboxes = 4
	maxSnapshots = 3
	maxVolumes   = 3
)

// files maps the path of each acknowledged file to its checksum.
type files map[string]string

type box struct {
	id     string
	files  files
	volume string // mounted at /data, if any
}

// model knows what users were told is stored.
type model struct {
	*rig
	random                    *rand.Rand
	boxes                     []*box
	snapshots                 []*box
	volumes                   map[string]files
	full                      bool
	serial, verified, refused int
}

// TestOperationsLoseNothing mixes users' work with what happens to a host. A step may fail only for lack
// of space, no acknowledged file may change, and in the end everything can be resumed and deleted.
func TestOperationsLoseNothing(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	seed := tier.Seed(t)
	m := &model{rig: newRig(t), random: rand.New(rand.NewPCG(seed, 0)), volumes: map[string]files{}}
	m.restart()
	type operation struct {
		name   string
		weight int
		do     func()
	}
	var deck []operation // each round of 80 steps has every operation
	for _, o := range []operation{
		{"create", 9, m.createBox},
		{"write", 24, m.onBox(m.write)},
		{"pause", 9, m.onBox(m.pause)},
		{"verify", 7, m.onBox(m.verify)},
		{"snapshot", 4, m.onBox(m.snapshot)},
		{"fork", 3, m.fork},
		{"commit", 1, m.onBox(m.commit)},
		{"delete", 5, m.onBox(m.deleteBox)},
		{"fill", 4, m.fillDisk},
		{"free", 6, m.freeDisk},
		{"crash", 3, m.onBox(m.crash)},
		{"stop", 2, m.stop},
		{"outage", 1, m.onBox(m.outage)},
		{"backup and restore", 1, m.restore},
		{"older database", 1, m.loseRows},
	} {
		deck = append(deck, slices.Repeat([]operation{o}, o.weight)...)
	}
	for i := range tier.Rounds(0, 80, 320) {
		if i%len(deck) == 0 {
			m.random.Shuffle(len(deck), func(a, b int) { deck[a], deck[b] = deck[b], deck[a] })
		}
		o := deck[i%len(deck)]
		t.Logf("seed %d, step %d: %s (full: %t)", seed, i, o.name, m.full)
		o.do()
	}
	m.finish()
	t.Logf("%d checks of files; %d commands refused for lack of space", m.verified, m.refused)
	if m.verified == 0 {
		t.Error("no file was checked")
	}
}

var noSpace = regexp.MustCompile(`disk_full|no_capacity|no_host`)

// try runs a command that may fail only for lack of space.
func (m *model) try(args ...string) (out string, ok bool) {
	m.t.Helper()
	r := m.Try(args...)
	if r.Code != 0 {
		if m.refused++; !noSpace.MatchString(r.Stderr) {
			m.t.Fatalf("paddock %q: %s", args, r.Stderr)
		}
	}
	return strings.TrimSpace(r.Stdout), r.Code == 0
}

func (m *model) onBox(do func(*box)) func() {
	return func() {
		if len(m.boxes) == 0 {
			m.freeDisk()
			m.boxes = append(m.boxes, &box{id: m.create("base"), files: files{}})
		}
		do(m.boxes[m.random.IntN(len(m.boxes))])
	}
}

func (m *model) makeRoom() {
	if len(m.boxes) >= maxSandboxes {
		m.deleteBox(m.boxes[0])
	}
}

func (m *model) addVolume(name string) {
	if m.volumes[name] == nil {
		m.Must("volume", "create", name, "--size", "16Mi")
		m.volumes[name] = files{}
	}
}

func (m *model) createBox() {
	m.makeRoom()
	b, args := &box{files: files{}}, []string{"sandbox", "create", "base"}
	if name := fmt.Sprint("v", m.random.IntN(maxVolumes)); m.random.IntN(2) == 0 && !slices.ContainsFunc(m.boxes, func(b *box) bool { return b.volume == name }) {
		m.addVolume(name)
		b.volume, args = name, append(args, "--volume", name+":/data")
	}
	if id, ok := m.try(args...); ok {
		b.id, m.boxes = id, append(m.boxes, b)
	}
}

// resume reports whether b runs. Only a full disk may prevent that.
func (m *model) resume(b *box) bool {
	if !m.full {
		m.Must("sandbox", "resume", b.id)
		return true
	}
	_, ok := m.try("sandbox", "resume", b.id)
	return ok
}

func (m *model) write(b *box) {
	if !m.resume(b) {
		return
	}
	dir, known := "/root", b.files
	if b.volume != "" && m.random.IntN(2) == 0 {
		dir, known = "/data", m.volumes[b.volume]
	}
	path := fmt.Sprintf("%s/f%d", dir, m.random.IntN(6))
	delete(known, path)
	script := fmt.Sprintf("head -c %d /dev/urandom >/dev/shm/new; dd if=/dev/shm/new of=%s bs=64k conv=fsync; md5sum /dev/shm/new", m.random.IntN(1<<20), path)
	if r := m.Try("sandbox", "exec", b.id, "--", "sh", "-ec", script); r.Code == 0 {
		known[path] = strings.Fields(r.Stdout)[0]
	} else if !m.full {
		m.t.Fatalf("write %s: %s", path, r.Stderr)
	}
}

func (m *model) verify(b *box) {
	all := maps.Clone(b.files)
	maps.Copy(all, m.volumes[b.volume])
	if !m.resume(b) {
		return
	}
	got := m.sh(b.id, "md5sum /dev/null "+strings.Join(slices.Sorted(maps.Keys(all)), " "))
	for path, sum := range all {
		m.mentions(got, sum+"  "+path)
		m.verified++
	}
}

func (m *model) pause(b *box) {
	if _, ok := m.try("sandbox", "pause", b.id, fmt.Sprint("--memory=", m.random.IntN(2) == 0)); !ok && !m.full {
		m.t.Fatalf("sandbox %s had no room for its pause", b.id)
	}
}

func (m *model) snapshot(b *box) {
	if b.volume != "" {
		return
	}
	if len(m.snapshots) >= maxSnapshots {
		m.Must("snapshot", "delete", m.snapshots[0].id)
		m.snapshots = m.snapshots[1:]
	}
	if id, ok := m.try("sandbox", "snapshot", b.id); ok {
		m.snapshots = append(m.snapshots, &box{id: id, files: maps.Clone(b.files)})
	}
}

func (m *model) fork() {
	if len(m.snapshots) == 0 {
		return
	}
	m.makeRoom()
	from := m.snapshots[m.random.IntN(len(m.snapshots))]
	if id, ok := m.try("sandbox", "create", from.id); ok {
		m.boxes = append(m.boxes, &box{id: id, files: maps.Clone(from.files)})
	}
}

func (m *model) commit(b *box) {
	if b.volume != "" {
		return
	}
	if _, ok := m.try("tpl", "commit", b.id, "--alias", "committed"); !ok {
		return
	}
	if id, ok := m.try("sandbox", "create", "committed"); ok {
		m.deleteBox(&box{id: id, files: b.files})
	}
	m.Must("tpl", "delete", "committed")
}

// deleteBox verifies a sandbox for the last time.
func (m *model) deleteBox(b *box) {
	m.verify(b)
	m.Must("sandbox", "delete", b.id)
	m.boxes = slices.DeleteFunc(m.boxes, func(other *box) bool { return other == b })
}

func (m *model) fillDisk() {
	m.full = true
	m.fill(false)
}

func (m *model) freeDisk() {
	m.full = false
	m.free()
}

// restart waits until the database has followed the host and no sandbox is in transition.
func (m *model) restart() {
	if h := m.start([]string{"keep", "pause"}[m.random.IntN(2)]); len(h.Warnings) > 0 {
		m.t.Fatalf("a false alarm: %q", h.Warnings)
	}
	m.Eventually("stable sandboxes", func() bool {
		orphans, err := m.Master.ListQuarantined(m.t.Context(), hostID) // also reconciles
		return err == nil && len(orphans) == 0 && !slices.ContainsFunc(m.boxes, func(b *box) bool {
			s, err := m.Master.GetSandbox(m.t.Context(), b.id)
			if m.Check(err); s.Status == "TERMINATED" {
				m.t.Fatalf("sandbox %s has ended: %s", b.id, s.Reason)
			}
			return s.Status != "RUNNING" && s.Status != "PAUSED"
		})
	})
}

// crash kills Paddock at some point of a pause or resume.
func (m *model) crash(b *box) {
	cmd := m.Command("sandbox", []string{"pause", "resume"}[m.random.IntN(2)], b.id)
	m.Check(cmd.Start())
	<-time.After(time.Duration(m.random.IntN(300)) * time.Millisecond)
	m.Process("up").Kill()
	_, _ = cmd.Process.Kill(), cmd.Wait() // any outcome is allowed
	m.restart()
}

func (m *model) stop() {
	m.Stop("up")
	m.restart()
}

// outage stops Paddock for longer than the idle timeout of b, by moving its expiry into the past.
func (m *model) outage(b *box) {
	m.freeDisk()
	m.resume(b)
	m.Must("sandbox", "timeout", b.id, "1h")
	m.Stop("up")
	ctx := m.t.Context()
	db, err := store.Open(ctx, store.Options{DSN: "sqlite:" + filepath.Join(m.disk, "paddock.db")})
	m.Check(err)
	m.Check(errors.Join(db.Update(ctx, func(tx *store.Tx) error {
		return tx.ExecAll(ctx, 1, `UPDATE sandbox SET expires_us = 1 WHERE id = ?`, b.id)
	}), db.Close()))
	m.restart()
	m.verify(b)
}

// restore replaces the contents of the disk with a backup.
func (m *model) restore() {
	m.freeDisk()
	for _, b := range m.boxes {
		m.pause(b)
	}
	archive := filepath.Join(m.t.TempDir(), "backup")
	backup := m.Command("backup", "--strict", archive, "-o", "json")
	backup.Env = append(backup.Env, "PADDOCK_NODE_ID=") // as in an operator's shell
	r := m.Exec(backup)
	m.mentions(r.Stdout+r.Stderr, strconv.Quote(hostID))
	m.Stop("up")
	entries, err := os.ReadDir(m.disk)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(m.disk, e.Name())))
	}
	m.Check(err)
	m.Must("restore", archive)
	m.Check(os.Remove(archive))
	m.restart()
}

// loseRows restores a database that is older than a sandbox, its volume, a snapshot and a pause.
func (m *model) loseRows() {
	m.freeDisk()
	m.makeRoom()
	m.serial++
	b := &box{files: files{}, volume: fmt.Sprint("late", m.serial)}
	m.withLostRows(func() {
		for _, old := range m.boxes {
			if len(m.snapshots) < maxSnapshots {
				m.snapshot(old)
			}
			m.pause(old)
		}
		m.addVolume(b.volume)
		b.id = m.create("base", "--volume", b.volume+":/data")
		m.write(b)
		m.write(b)
		m.pause(b)
	})
	m.mentions(m.Must("host", "info", hostID), "paddock recover")
	m.Must("host", "quarantine", "recover", hostID, "--all")
	m.Must("recover")
	m.restart()
	m.deleteBox(b)
	m.deleteVolume(b.volume)
}

func (m *model) deleteVolume(name string) {
	m.deleteBox(&box{id: m.create("base", "--volume", name+":/data"), files: files{}, volume: name})
	m.Must("volume", "delete", name)
	delete(m.volumes, name)
}

func (m *model) finish() {
	m.freeDisk()
	for len(m.boxes) > 0 {
		m.deleteBox(m.boxes[0])
	}
	for _, n := range m.snapshots {
		m.deleteBox(&box{id: m.create(n.id), files: n.files})
		m.Must("snapshot", "delete", n.id)
	}
	for name := range m.volumes {
		m.deleteVolume(name)
	}
	m.awaitHost("an empty host", func(h *client.Host) bool { return h.Allocated == client.Resources{} })
}
