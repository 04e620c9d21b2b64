package volume

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestWriterOutwaitsABackupButNotAMount(t *testing.T) {
	for lock, want := range map[int]error{unix.LOCK_SH: nil, unix.LOCK_EX: fault.VolumeInUse} {
		synctest.Test(t, func(t *testing.T) {
			s := Store{Dir: t.TempDir()}
			holder, err := os.Create(s.path("v"))
			if err := errors.Join(err, holder.Truncate(4096), unix.Flock(int(holder.Fd()), lock)); err != nil {
				t.Fatal(err)
			}
			defer holder.Close()
			defer time.AfterFunc(3*busyTimeout, func() { _ = holder.Close() }).Stop()
			image, err := s.acquire(t.Context(), "v")
			if _ = image.Close(); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		})
	}
}
