package cubelet_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

// A large flat memory image loads after the resume has returned and removed it.
func TestLargeMemorySurvivesABackgroundRestore(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withFlatImages().open().withImage()
	id := f.create(counterRequest()).GetSandboxId()
	data := make([]byte, 36<<20)
	_, _ = rand.Read(data) // it never fails
	check(t, f.write(id, "/dev/shm/data", data))
	check(t, f.pause(id, 2, true))
	if _, err := os.Stat(f.path("sandboxes", id, "kept-2", "memory", "pages.size")); err != nil {
		t.Fatalf("the image will not load in the background: %v", err)
	}

	pages := f.path("sandboxes", id, "kept-2", "memory", "pages.img")
	whole, err := os.ReadFile(pages)
	check(t, err)
	check(t, os.Truncate(pages, int64(len(whole)-1<<20)))
	if err := f.resume(id, 3); !errors.Is(err, fault.ResumeFailed) || f.state(id) != isPaused {
		t.Fatalf("after the resume of a truncated image it is %v: %v", f.state(id), err)
	}

	check(t, os.WriteFile(pages, whole, 0o600))
	check(t, f.resume(id, 4))
	check(t, f.pause(id, 5, true)) // immediately, while pages may still be loading
	check(t, f.resume(id, 6))
	if got, err := f.read(id, "/dev/shm/data"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d bytes that differ from those written: %v", len(got), err)
	}
	f.awaitCounterAbove(id, f.readCounter(id))
}
