// Package dockerapi tests `paddock docker` with Debian's CLI and Docker's Python library, against real sandboxes.
package dockerapi

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/testkit"
)

// small lets a test's host hold several containers.
var small = []string{"--cpu", "500m", "--memory", "256Mi", "--disk", "1Gi"}

// world is a cluster whose registry has the images of the tests.
type world struct {
	*cluster.Cluster
	image string // BusyBox, whose command is sh
	entry string // the same with an entrypoint, a user, a variable and a directory
}

func needClients(t *testing.T) {
	t.Helper()
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs Docker's clients: run make test-all TESTS=test/dockerapi")
	}
}

func newWorld(t *testing.T, o cluster.Options) world {
	t.Helper()
	needClients(t)
	c := cluster.Start(t, o)
	w := world{c, c.Registry + "/box:1", c.Registry + "/entry:1"}
	dockerrig.PushBusybox(t, w.image, v1.Config{Cmd: []string{"sh"}})
	dockerrig.PushBusybox(t, w.entry, v1.Config{
		Entrypoint: []string{"sh", "-c", `echo "$0 $* $FROM_IMAGE $(id -un) $PWD"; echo ran >>/work/runs`, "entry"}, Cmd: []string{"default"},
		User: "ann", Env: []string{"FROM_IMAGE=yes"}, WorkingDir: "/work",
	})
	return w
}

// run runs a script's command to its end, with the names of the images in its environment.
func (w world) run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	cmd.Env = append(cmd.Env, "IMAGE="+w.image, "ENTRY="+w.entry, "REGISTRY="+w.Registry, "TEST_PATIENCE="+os.Getenv("TEST_PATIENCE"))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func script(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", name))
	testkit.Must(t, err)
	return path
}

// TestClients runs each case of the scripts in testdata.
func TestClients(t *testing.T) {
	for _, driver := range []string{"runsc", "oci"} {
		t.Run(driver, func(t *testing.T) { testClients(t, driver) })
	}
}

func testClients(t *testing.T, driver string) {
	w := newWorld(t, cluster.Options{Driver: driver})
	w.Must("tpl", "create-from-image", "--image", w.entry, "--alias", "app", "--cpu", "200m", "--memory", "192Mi")
	d := dockerrig.Serve(t, w.Cluster, append([]string{"--pull", w.image, "--ignore-cap", "SYS_ADMIN"}, small...)...)
	cases, err := d.Command("bash", script(t, "cli.sh"), "list").Output()
	testkit.Must(t, err)
	for name := range strings.FieldsSeq(string(cases)) {
		t.Run(name, func(t *testing.T) { w.run(t, d.Command("bash", script(t, "cli.sh"), name)) })
	}
	t.Run("python", func(t *testing.T) { w.run(t, d.Python(script(t, "library.py"))) })
	t.Run("signals from inside", func(t *testing.T) { testSignalsFromInside(t, w, driver) })
	w.Eventually("the removal of all containers", func() bool { return d.Must("ps", "-aq") == "" })
}
