package upgrade

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestRollback(t *testing.T) {
	t.Parallel()
	testRollback(t, cluster.NewestRelease, cluster.SQLite)
}

func TestRollbackOnMariaDB(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	testRollback(t, cluster.NewestRelease, cluster.MariaDB)
}

// testRollback upgrades, returns to the release, and upgrades for good. Each version uses what the
// other one stored. The roles are separate, because `paddock up` would finalize at its start.
func testRollback(t *testing.T, version string, database cluster.Database) {
	in := newInstallation(t, cluster.Options{Release: version, Database: database})
	in.roles = []string{"master", "templatecenter", "cloud", "proxy", "cubelet"}
	hooks, image := newReceiver(in), busybox(t)
	in.start()
	addBox(in, image)
	checkReleased := addFormat4(in, hooks, "released")

	in.upgrade()
	in.checkFinalized(false)
	checkReleased()
	in.run("tpl", "create-from-image", "--image", image, "--alias", "sized", "--writable-layer-size", "33Mi", "--memory", "128Mi", "--max-memory", "256Mi")
	copies, checkUnfinalized := addDurable(in, "copies"), inOrder(addFormat4(in, hooks, "unfinalized"), addNames(in))
	if n := countFiles(t, in.path("data", "saved-state"), "/chunks/"); n > 0 {
		t.Errorf("%d chunks are not in packs", n)
	}

	in.stop()
	in.InstallRelease(version)
	in.start()
	in.checkAdopted()
	checkUnfinalized()
	in.run("sandbox", "delete", in.run("sandbox", "create", "sized", "--memory", "200Mi"))
	in.wipeHost()
	copies.check(in)
	in.stop()
	in.start()
	checkRolledBack := inOrder(hooks.addWebhook(in, "rolled-back"), addPauses(in))

	in.upgrade()
	in.run("upgrade", "finalize")
	in.checkFinalized(true)
	in.checkAdopted()
	checkRolledBack()

	in.stop()
	in.InstallRelease(version)
	if r := in.Try("master"); !strings.Contains(r.Stderr, "schema_unknown") {
		t.Errorf("the release on a finalized database: %+v", r)
	}
	in.InstallCurrent()
}
