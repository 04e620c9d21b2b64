package statestore

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

var discard = slog.New(slog.DiscardHandler)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustList(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	check(t, err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s has %v, want %v", dir, got, want)
	}
}

func mustHold(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Fatalf("%s holds %q, want %q: %v", path, got, want, err)
	}
}

// fakeDriver saves files as a sandbox's layer.
type fakeDriver struct {
	runtime.Driver
	cannotSave bool
	files      string
	frozen     bool
	memoryErr  error
}

func (d *fakeDriver) Capabilities() (c runtime.Capabilities) {
	c.SavesFiles, c.SavesMemory = !d.cannotSave, !d.cannotSave
	return c
}

func (d *fakeDriver) HasNestedNetworks(context.Context, string) bool { return false }

func (d *fakeDriver) RunsOnRetired(string) (string, bool) { return "", false }

func (d *fakeDriver) Freeze(context.Context, string) error { d.frozen = true; return nil }
func (d *fakeDriver) Thaw(context.Context, string) error   { d.frozen = false; return nil }
func (d *fakeDriver) Seal(context.Context, string) error   { return nil }
func (d *fakeDriver) WrittenBy(string) string              { return "v1" }

func (d *fakeDriver) Diff(_ context.Context, _, path string, limit int64) error {
	if int64(len(d.files)) > limit {
		return layer.ErrTooLarge
	}
	return os.WriteFile(path, []byte(d.files), 0o600)
}

func (d *fakeDriver) Checkpoint(_ context.Context, _, dir string, _ bool) error {
	return errors.Join(os.WriteFile(filepath.Join(dir, "pages"), []byte("memory"), 0o600), d.memoryErr)
}

var spec = journal.Spec{ID: "box", ArtifactID: "artifact", Driver: host.DriverRunsc, Writable: 1 << 20}

func writerOf(d runtime.Driver) Writer {
	small := func() int64 { return 1 }
	return Writer{Spec: spec, Box: spec.ID, Token: "token", Driver: d, FileBytes: small, MemoryBytes: small, RaiseMemory: func() error { return nil }}
}

// save commits a state with memory at path.
func save(t *testing.T, path, files string) savedstate.State {
	t.Helper()
	saved, err := writerOf(&fakeDriver{files: files}).Save(t.Context(), filepath.Dir(path), path, true)
	check(t, err)
	return saved
}

func TestSaveCommitsAFrozenSandbox(t *testing.T) {
	dir, d := t.TempDir(), &fakeDriver{files: "files"}
	path := savedstate.Path(dir, 2)
	saved, err := writerOf(d).Save(t.Context(), dir, path, true)
	check(t, err)
	mustList(t, dir, "kept-2")
	mustList(t, path, "kept.json", "layer.tar", "memory")
	stored, err := savedstate.Read(path)
	if err != nil || stored != saved || saved.Bytes == 0 || saved.Token != "token" || saved.Runtime != "v1" || !d.frozen {
		t.Errorf("returned %+v, stored %+v, frozen %t: %v", saved, stored, d.frozen, err)
	}
}

func TestFailedSaveLeavesNothing(t *testing.T) {
	huge := writerOf(&fakeDriver{})
	huge.MemoryBytes = func() int64 { return 1 << 60 }
	for want, w := range map[error]Writer{
		fault.DiskFull:    huge,
		fault.Unsupported: writerOf(&fakeDriver{cannotSave: true}),
		unix.EIO:          writerOf(&fakeDriver{memoryErr: unix.EIO}),
	} {
		dir := t.TempDir()
		if _, err := w.Save(t.Context(), dir, savedstate.Path(dir, 2), true); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
		mustList(t, dir)
	}
}
