package images_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// These variables make the test binary act as the host process that crashes.
const (
	childDir     = "PADDOCK_TEST_IMAGES_DIR"
	childRequest = "PADDOCK_TEST_IMAGES_REQUEST"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(childDir); dir != "" {
		if err := child(dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func child(dir string) error {
	b, err := os.ReadFile(os.Getenv(childRequest))
	if err != nil {
		return err
	}
	var r hostpb.EnsureArtifactRequest
	if err := proto.Unmarshal(b, &r); err != nil {
		return err
	}
	s := images.New(images.Options{Dir: dir, Log: slog.New(slog.NewTextHandler(os.Stderr, nil)), Token: hostToken})
	if err := s.Sweep(); err != nil {
		return err
	}
	_, err = s.Ensure(context.Background(), &r)
	return err
}

// runUntilCrash runs a download in a child process that gets SIGKILL at the given failpoint.
func runUntilCrash(t *testing.T, dir, at string, r *hostpb.EnsureArtifactRequest) {
	t.Helper()
	b, err := proto.Marshal(r)
	check(t, err)
	file := t.TempDir() + "/request"
	check(t, os.WriteFile(file, b, 0o600))
	self, err := os.Executable()
	check(t, err)
	c := exec.CommandContext(t.Context(), self)
	c.Env = append(os.Environ(), childDir+"="+dir, childRequest+"="+file, "PADDOCK_FAILPOINTS="+at)
	c.Stderr = os.Stderr
	var exit *exec.ExitError
	if err := c.Run(); !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Fatalf("the child ended: %v", err)
	}
}

// After repeated crashes, a host has no partial image under the final name and downloads only the missing
// chunks.
func TestCrashDuringDownload(t *testing.T) {
	b := testImage(1, 400)
	o := newOrigin(t, b)
	dir := t.TempDir()
	for range 2 {
		runUntilCrash(t, dir, "cubelet.artifact.chunk=crash@100", o.request(id))
	}
	h := newTestHost(t, dir)
	if ids, err := h.List(); err != nil || len(ids) > 0 || len(h.parts()) != 1 {
		t.Fatalf("List() = %v, %v; files: %s", ids, err, h.files())
	}
	got, err := h.ensure(o.request(id))
	check(t, err)
	h.assertImage(id, b)
	if limit := missing(b) - 190*chunk + int64(len(o.manifest)); got.Wire > limit {
		t.Errorf("downloaded %d bytes, at most %d were missing", got.Wire, limit)
	}
}

// The crash comes after verification and before the rename.
func TestCrashBeforeCommit(t *testing.T) {
	b := testImage(1, 40)
	o := newOrigin(t, b)
	dir := t.TempDir()
	runUntilCrash(t, dir, "cubelet.artifact.verified=crash", o.request(id))
	h := newTestHost(t, dir)
	got, err := h.ensure(o.request(id))
	check(t, err)
	h.assertImage(id, b)
	if got.Wire != int64(len(o.manifest)) {
		t.Errorf("%+v", got)
	}
}
