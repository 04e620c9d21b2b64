package volume_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestCacheGivesUpOnlyUnneededVersions(t *testing.T) {
	s, start := volume.Store{Dir: t.TempDir()}, time.Now()
	for _, name := range []string{"a.1.ro", "a.2.ro", "b.1.ro", "a.ext4"} {
		check(t, os.WriteFile(filepath.Join(s.Dir, name), []byte("data"), 0o600))
	}
	c, err := s.OpenCache(start)
	check(t, err)
	needed, later := map[string]bool{"a.1.ro": true}, start.Add(2*volume.KeepUnused)
	if !c.Use("a.2.ro", start.Add(time.Second)) || c.Use("a.ext4", start) {
		t.Error("the cache must list the versions, and no volume")
	}
	for at, want := range map[time.Time]string{start: "", later: "b.1.ro"} {
		if got, _ := c.Evictable(needed, at); got != want {
			t.Errorf("after %s it evicts %q, want %q", at.Sub(start), got, want)
		}
	}
	expires := func(needed map[string]bool, deleted string, at time.Time, want ...string) {
		t.Helper()
		got := c.Expired(needed, func(id string) bool { return id == deleted }, at)
		if !slices.Equal(got, want) {
			t.Errorf("expired: %v, want %v", got, want)
		}
		for _, file := range got {
			check(t, c.Remove(file))
		}
	}
	expires(needed, "a", start, "a.2.ro")
	expires(needed, "", later, "b.1.ro")
	expires(nil, "", later) // its last reader has just left
	expires(nil, "", later.Add(2*volume.KeepUnused), "a.1.ro")
	if left, err := os.ReadDir(s.Dir); err != nil || len(left) != 1 {
		t.Errorf("left: %v, %v; want only the volume", left, err)
	}
}

// The copy of a mounted volume has its latest files only in the journal.
func TestSealReplaysTheJournal(t *testing.T) {
	tier.Integration(t)
	s, at, m := volume.Store{Dir: t.TempDir()}, filepath.Join(t.TempDir(), "writer"), volume.ReadOnly{ID: "v", Version: "1"}
	check(t, s.Create("v", 16<<20, volume.Owner{}))
	data, err := s.Attach(t.Context(), "v", at)
	check(t, err)
	defer func() { check(t, mount.Detach(at)) }()
	note, err := os.Create(filepath.Join(data, "note"))
	check(t, err)
	_, err = note.WriteString("synced")
	check(t, errors.Join(err, note.Sync(), note.Close()))
	draft := s.DraftPath()
	check(t, os.WriteFile(draft, read(t, filepath.Join(s.Dir, "v.ext4")), 0o600))
	check(t, s.Seal(t.Context(), m, draft))

	table := mount.New(t.TempDir())
	reader, err := table.Acquire("reader", filepath.Join(s.Dir, m.File()))
	check(t, err)
	defer func() { check(t, table.Release("reader")) }()
	if got := read(t, filepath.Join(reader, volume.DataDir, "note")); string(got) != "synced" {
		t.Errorf("got %q", got)
	}
}

func TestSealChecksWhatAGuestWrote(t *testing.T) {
	s, disk := lent(t)
	debugfs(t, disk.Name(), "clri /data")
	draft := s.DraftPath()
	check(t, s.CopyAttached(t.Context(), "v", "", draft, func(int64) error { return nil }))
	if err := s.Seal(t.Context(), volume.ReadOnly{ID: "v", Version: "1"}, draft); !errors.Is(err, fault.VolumeRejected) {
		t.Errorf("got %v", err)
	}
}
