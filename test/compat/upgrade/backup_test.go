package upgrade

import (
	"os"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// A backup has no copy of the gVisor that has saved its memory.
func TestAReleasesBackupOpensOnANewMachine(t *testing.T) {
	t.Parallel()
	in := newInstallation(t, cluster.Options{Release: cluster.NewestRelease})
	in.start()
	addBox(in, busybox(t))
	id := in.run("sandbox", "create", "box")
	in.shell(id, "echo remembered >/dev/shm/note")
	snapshot := field(t, in.run("sandbox", "snapshot", id, "-o", "json"), "snapshot_id")
	in.run("sandbox", "pause", id)
	archive := in.path("backup.tar.zst")
	in.run("backup", "--strict", archive)
	in.stop()
	in.start("PADDOCK_ON_STOP=kill")
	in.stop()
	check(t, os.RemoveAll(in.DataDir))

	in.InstallCurrent()
	in.run("restore", archive)
	in.start("PADDOCK_ON_STOP=kill")
	in.run("sandbox", "resume", id)
	for _, restored := range []string{id, in.run("sandbox", "create", snapshot)} {
		in.want("the memory", in.shell(restored, "cat /dev/shm/note"), "remembered")
	}
}
