package backup

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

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
