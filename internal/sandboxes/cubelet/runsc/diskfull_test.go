package runsc

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestOnlyAFullRootLayerIsReported(t *testing.T) {
	binary := runtimetest.Runsc(t)
	h := runtimetest.NewHarness(t, "10.229.2.0/24", func(dir string) (runtime.Driver, error) { return Open(binary, dir) })
	d := h.Driver.(*Driver)
	// fill writes 80 MiB to a file, which must fail, and returns what the sandbox reports afterwards.
	fill := func(id, path string) int64 {
		t.Helper()
		status, err := d.Exec(t.Context(), id, runtime.Command{Args: []string{runtimetest.ProbePath, "fill", path, "80"}, Stdout: io.Discard})
		if err != nil || status == 0 {
			t.Fatalf("fill %s: status %d, %v", path, status, err)
		}
		var events struct{ LastDiskFull int64 }
		testkit.Must(t, d.call(t.Context(), id, "LimitEvents", struct{}{}, &events))
		return events.LastDiskFull
	}
	check := func(id string) {
		t.Helper()
		if at := fill(id, "/dev/shm/big"); at != 0 {
			t.Errorf("a full tmpfs is reported as a full root layer, at %d", at)
		}
		before := time.Now().UnixNano()
		if at := fill(id, "/tmp/big"); at < before || at > time.Now().UnixNano() {
			t.Errorf("the root layer was last full at %d, want a time just after %d", at, before)
		}
	}

	options := runtimetest.Options{Args: []string{runtimetest.ProbePath, "sleep", "3600"}, WritableBytes: 16 << 20}
	s := h.New(t, options)
	_, err := d.Start(t.Context(), s)
	testkit.Must(t, err)
	check(s.ID)

	saved := filepath.Join(t.TempDir(), "saved")
	testkit.Must(t, os.Mkdir(saved, 0o700))
	testkit.Must(t, d.Checkpoint(t.Context(), s.ID, saved, false))
	testkit.Must(t, d.Seal(t.Context(), saved))
	restored := h.New(t, options)
	_, err = d.Restore(t.Context(), restored, saved)
	testkit.Must(t, err)
	check(restored.ID)
}
