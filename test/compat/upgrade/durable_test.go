package upgrade

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// durable is a paused sandbox with a volume, a snapshot and a free volume, which all hold their name.
type durable struct{ name, sandbox, snapshot string }

func addDurable(in *installation, name string) durable {
	create := func(volume string) string {
		args := []string{"sandbox", "create", "box"}
		if volume != "" {
			in.run("volume", "create", volume, "--size", "16Mi")
			args = append(args, "--volume", volume+":/data")
		}
		id := in.run(args...)
		in.shell(id, "for d in /dev/shm /root /data; do [ ! -d $d ] || echo "+name+" >$d/note; done")
		return id
	}
	d, source, writer := durable{name: name, sandbox: create(name + "-held")}, create(""), create(name+"-free")
	in.run("sandbox", "pause", "--durable", d.sandbox)
	d.snapshot = field(in.t, in.run("sandbox", "snapshot", source, "--durable", "-o", "json"), "snapshot_id")
	in.run("sandbox", "delete", source, writer)
	in.run("volume", "persist", name+"-free")
	return d
}

// check uses all three. Only a restore of the memory keeps /dev/shm.
func (d durable) check(in *installation) {
	in.t.Helper()
	holds := func(id string, dirs ...string) {
		in.t.Helper()
		for _, dir := range dirs {
			in.want(dir, in.shell(id, "cat "+dir+"/note"), d.name)
		}
	}
	in.run("sandbox", "resume", d.sandbox)
	holds(d.sandbox, "/dev/shm", "/root", "/data")
	holds(in.run("sandbox", "create", d.snapshot), "/dev/shm", "/root")
	holds(in.run("sandbox", "create", "box", "--volume", d.name+"-free:/data"), "/data")
}

// wipeHost restarts the roles with an empty host, so that templates and saved state must come from the stores.
func (in *installation) wipeHost() {
	in.t.Helper()
	in.stop()
	in.start("PADDOCK_ON_STOP=kill")
	in.stop()
	check(in.t, os.Rename(in.path("data", "cubelet"), in.path("wiped")))
	check(in.t, os.RemoveAll(in.path("wiped")))
	in.start("PADDOCK_ON_STOP=kill")
}

// doctor returns the report, whatever it says of this machine.
func (in *installation) doctor() string { return fmt.Sprint(in.try("doctor")) }

func (in *installation) checkFinalized(want bool) {
	in.t.Helper()
	if report := in.doctor(); strings.Contains(report, "paddock upgrade finalize") == want {
		in.t.Errorf("finalized should be %t:\n%s", want, report)
	}
}

// checkAdopted checks that the release's stores and host count as this database's.
func (in *installation) checkAdopted() {
	in.t.Helper()
	if report := in.doctor() + in.log(); strings.Contains(report, "paddock recover") {
		in.t.Errorf("deletion is suspended:\n%s", report)
	}
}

// listFiles returns the files below dir that have part in their path.
func listFiles(t *testing.T, dir, part string) (files []fs.DirEntry) {
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.Contains(strings.TrimPrefix(path, dir), part) {
			files = append(files, d)
		}
		return ignore.NotExist(err)
	}))
	return files
}

func countFiles(t *testing.T, dir, part string) int { return len(listFiles(t, dir, part)) }

func sizeOfFiles(t *testing.T, dir, part string) (bytes int64) {
	for _, file := range listFiles(t, dir, part) {
		info, err := file.Info()
		check(t, ignore.NotExist(err))
		if err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// startWithDurable starts the release, with a template in chunks below store and with durable state.
func startWithDurable(in *installation, store string) durable {
	in.start()
	addBox(in, busybox(in.t))
	if countFiles(in.t, store, "/chunks/") == 0 {
		in.t.Fatal("the release stored no chunks")
	}
	return addDurable(in, "old")
}

func TestUpFinalizesByItself(t *testing.T) {
	t.Parallel()
	upFinalizes(t, cluster.NewestRelease)
}

func TestUpFinalizesAnOlderRelease(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, version := range []string{fifth, fourth} {
		t.Run(version, func(t *testing.T) { upFinalizes(t, version) })
	}
}

// upFinalizes upgrades `paddock up` with its stores in a directory, and restores durable state on an empty host.
func upFinalizes(t *testing.T, version string) {
	in := newInstallation(t, cluster.Options{Release: version})
	old := startWithDurable(in, in.path("data", "artifacts"))
	in.upgrade()
	in.checkAdopted()
	in.checkFinalized(true)
	in.wipeHost()
	old.check(in)
	old.checkNewFormat(in, in.path("data", "saved-state"))
}

// checkNewFormat replaces the release's copy of the sandbox, which must be running.
func (d durable) checkNewFormat(in *installation, store string) {
	in.t.Helper()
	in.run("sandbox", "pause", "--durable", d.sandbox)
	if countFiles(in.t, store, "/packs/") == 0 {
		in.t.Error("a finalized installation wrote no packs")
	}
	in.run("verify")
}

// TestSeparateRolesUpgradeWithAStop upgrades the separate roles of 0.3.0, which cannot run beside today's.
func TestSeparateRolesUpgradeWithAStop(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s3 := service.S3(t)
	in := newInstallation(t, cluster.Options{Release: third, Database: cluster.MariaDB, Env: s3.Env()})
	in.roles = []string{"master", "templatecenter", "cubelet", "cloud"}
	in.Setenv("PADDOCK_ARTIFACT_LAYOUT=chunks")
	old := startWithDurable(in, s3.Dir)

	in.upgrade()
	in.checkAdopted()
	in.checkFinalized(false)
	in.wipeHost()
	old.check(in)

	in.run("upgrade", "finalize")
	in.checkFinalized(true)
	in.checkAdopted()
	old.checkNewFormat(in, s3.Dir)
	in.checkGuest(in.run("sandbox", "create", "box"), true)
}
