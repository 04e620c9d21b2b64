package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

func TestLastPauseOfAnEarlierProcessIsIgnored(t *testing.T) {
	c := &creator{Options: options(t, newDir(t)), pool: filePool{}}
	defer c.pool.closeExcept(nil)
	dir := c.local("box/" + savedstate.LastPauseOf(7, "1@boot"))
	check(t, os.MkdirAll(dir, 0o700))
	check(t, os.WriteFile(filepath.Join(dir, savedstate.MetadataFile), []byte(`{"dir":"kept-2"}`), 0o600))
	for started, want := range map[string]source{"1@boot": lastPause, "2@boot": noState} {
		b := &box{name: "box", files: heldFiles{}}
		b.IdlePause, b.Kernel.PID, b.Kernel.StartTime = time.Second, 7, started
		if check(t, c.openState(b)); b.source != want {
			t.Errorf("started at %s: got source %d, want %d", started, b.source, want)
		}
	}
}

func TestFailedYieldIsTriedAgain(t *testing.T) {
	c := &creator{Options: options(t, newDir(t, imageName("v"))), pool: filePool{}, volumes: map[string]*lockedVolume{}}
	check(t, c.lockVolume("v"))
	defer c.unlockVolumes()
	image, err := os.Open(c.local(imageName("v")))
	check(t, err)
	defer image.Close()
	dir, away := c.local(volumesDir), c.local("away")
	for _, move := range [][2]string{{dir, away}, {away, dir}} { // the copy needs the directory
		check(t, os.Rename(move[0], move[1]))
		c.volumes["v"].yield(t.Context())
		if err := unix.Flock(int(image.Fd()), unix.LOCK_EX|unix.LOCK_NB); (err == nil) != (move[1] == dir) {
			t.Errorf("lock in %s: %v", move[1], err)
		}
	}
}
