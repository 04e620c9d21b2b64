package cubelet_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const fillerID = "rfs-89abcdef0123456789abcdef"

// installCached stores a file as an earlier process's fetch for an on-demand template would have.
func (f *fixture) installCached(artifact string, size int, create func(path string) error) {
	f.t.Helper()
	check(f.t, os.MkdirAll(f.path("images"), 0o700))
	check(f.t, create(f.path("images", artifact+".ext4")))
	metadata := fmt.Appendf(nil, `{"sha256":%q,"size_bytes":%d,"cached":true}`, template.sum, size)
	check(f.t, os.WriteFile(f.path("images", artifact+".json"), metadata, 0o600))
}

func (f *fixture) hasArtifact(artifact string) bool {
	_, err := os.Stat(f.path("images", artifact+".ext4"))
	return err == nil
}

func TestTemplateCacheKeepsWhatIsNeeded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cfg.Cubelet.OnStop, f.cfg.Cubelet.Warm.MaxPerTemplate = "keep", 1
	r := request()
	f.open().withImage().create(r)
	f.stop()

	// From now on the image is cached, and exceeds the cache.
	f.installCached(artifactID, len(template.bytes), func(string) error { return nil })
	f.cfg.Cubelet.OnStop, f.cfg.Cubelet.TemplateCacheMiB = "kill", 1
	f.open()
	data := []byte("another image")
	fetchAnother := func() error {
		_, err := ensureFrom(t, f, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(data) }, func(r *hostpb.EnsureArtifactRequest) {
			r.ArtifactId, r.Sha256, r.SizeBytes, r.Cached = fillerID, sumOf(data), int64(len(data)), true
		})
		return err
	}
	keptFor := func(user string) {
		t.Helper()
		if err := fetchAnother(); !errors.Is(err, fault.InsufficientCapacity) || !f.hasArtifact(artifactID) {
			t.Fatalf("with %s: %v; files: %s", user, err, imageFiles(t, f))
		}
	}
	keptFor("a running sandbox")

	_, err := f.host.PauseSandbox(f.ctx(), &hostpb.PauseSandboxRequest{SandboxId: r.GetSandboxId(), Generation: 2})
	check(t, err)
	f.stop()
	f.open()
	keptFor("a paused sandbox")

	snapshot := id.New("snap-")
	_, err = f.host.CreateSnapshot(f.ctx(), &hostpb.CreateSnapshotRequest{SnapshotId: snapshot, SandboxId: r.GetSandboxId()})
	check(t, err)
	f.delete(r.GetSandboxId())
	f.stop()
	f.open()
	keptFor("a snapshot")

	f.delete(f.create(request()).GetSandboxId())
	f.awaitWarm(1)
	_, err = f.host.DeleteSnapshot(f.ctx(), &hostpb.DeleteSnapshotRequest{SnapshotId: snapshot})
	check(t, err)
	check(t, fetchAnother())
	if f.hasArtifact(artifactID) {
		t.Error("a warm sandbox kept the artifact")
	}
	f.mustBeEmpty()
}

func TestTemplateCacheYieldsTheDisk(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	check(t, os.MkdirAll(f.path(), 0o700))
	check(t, unix.Mount("tmpfs", f.path(), "tmpfs", 0, "size=640m"))
	t.Cleanup(func() {
		f.stop()
		check(t, unix.Unmount(f.path(), unix.MNT_DETACH))
	})
	allocate := func(size int64) func(string) error {
		return func(path string) error {
			file, err := os.Create(path)
			if err != nil {
				return err
			}
			return errors.Join(unix.Fallocate(int(file.Fd()), 0, 0, size), file.Close())
		}
	}
	const cached = 200 << 20
	f.installCached(fillerID, cached, allocate(cached))
	f.open()

	// Admission precedes the check for the artifact, so this needs no sandbox.
	r := request()
	for _, c := range []struct {
		mib  int64
		want *fault.Code
		kept bool
	}{{100, fault.ArtifactNotFound, true}, {600, fault.InsufficientCapacity, true}, {400, fault.ArtifactNotFound, false}} {
		r.Resources.DiskBytes = c.mib << 20
		if _, err := f.host.CreateSandbox(f.ctx(), r); fault.Of(fromGRPC(err)) != c.want || f.hasArtifact(fillerID) != c.kept {
			t.Errorf("a sandbox of %d MiB: %v; files: %s", c.mib, err, imageFiles(t, f))
		}
	}

	f.stop()
	f.installCached(fillerID, cached, allocate(cached))
	f.open()
	leaveFree(t, f.path(), 270<<20)
	for ctx := f.ctx(); f.hasArtifact(fillerID); {
		check(t, backoff.Sleep(ctx, 50*time.Millisecond))
	}
}
