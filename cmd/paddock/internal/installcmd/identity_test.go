package installcmd

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

func (h *fakeHost) mustPin(t *testing.T, want string) {
	t.Helper()
	l, err := config.Read(config.LoadOptions{File: h.root + cli.InstalledConfig})
	clitest.Must(t, err)
	if got := l.Explicit()["cubelet.node_id"]; got != want {
		t.Errorf("the installed node id is %v, want %s", got, want)
	}
}

func TestARestoredHostKeepsItsIDAndRole(t *testing.T) {
	h := newHost(t)
	h.write(t, "/data/node-id", "old-host\n")
	h.write(t, "/data/secrets/tls/host.crt", "c")
	h.write(t, "/data/cubelet/sandboxes/a/journal.json", "{}")
	h.install.Fails(t, fault.StateConflict, "install", "--data-dir", h.data, "--dry-run", "--set", "cubelet.node_id=other")
	h.must(t, h.install, "install", "--data-dir", h.data, "--timeout", "1m")
	h.mustPin(t, "old-host")
	if _, ok := h.files(t)[unitDir+"paddock-cubelet.service"]; !ok {
		t.Errorf("wrote %q", slices.Sorted(maps.Keys(h.files(t))))
	}
}

func TestAnotherConfigurationFileKeepsTheID(t *testing.T) {
	h := newHost(t)
	h.write(t, "/mine.yaml", "data_dir: "+h.data+"\n")
	args := []string{"install", "--roles", "cubelet", "--config", h.root + "/mine.yaml"}
	hostname, err := os.Hostname()
	clitest.Must(t, err)
	h.must(t, h.install, args...)
	h.mustPin(t, hostname)

	h.must(t, h.install, "install", "--set", "cubelet.node_id=first")
	h.write(t, "/data/secrets/api-key", "k")
	h.write(t, "/data/cubelet/sandboxes/a/journal.json", "{}")
	h.must(t, h.install, args...)
	h.mustPin(t, "first")
	h.install.Fails(t, fault.StateConflict, "install", "--set", "cubelet.node_id=second")
	h.mustPin(t, "first")
}

func TestPurgeDeletesOnlyPaddocksFiles(t *testing.T) {
	h := newHost(t)
	h.write(t, cli.InstalledConfig, "data_dir: "+h.data)
	for name := range strings.FieldsSeq("secrets/api-key paddock.db paddock.db-wal cubelet/tag master.lock cli.json cli-e2b.json .ssh/id Cargo.lock") {
		h.write(t, "/data/"+name, "x")
	}
	r := h.uninstall.Run(t, "uninstall", "--purge")
	left := slices.Sorted(maps.Keys(h.files(t)))
	if r.Exit != 0 || !slices.Equal(left, []string{"/data/.ssh/id", "/data/Cargo.lock"}) || !strings.Contains(r.Stdout, ".ssh, Cargo.lock") {
		t.Errorf("%+v, leaving %q", r, left)
	}
}

// Anything that a purge leaves also makes the next install refuse the directory.
func TestPurgeKnowsEveryDefaultPath(t *testing.T) {
	l, err := config.Read(config.LoadOptions{})
	clitest.Must(t, err)
	paths := regexp.MustCompile(l.DataDir+`/([\w.-]+)`).FindAllStringSubmatch(fmt.Sprint(l.Config), -1)
	if len(paths) == 0 {
		t.Fatal("no setting is in the data directory")
	}
	for _, path := range paths {
		if name := path[1]; name != "secrets" && !isOwn(name) {
			t.Errorf("a purge keeps %s", path[0])
		}
	}
}
