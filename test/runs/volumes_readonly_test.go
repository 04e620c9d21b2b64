package runs

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestReadOnlyVolumeCommands(t *testing.T) {
	t.Parallel()
	readOnlyVolumeCommands(t, "runsc")
}

func TestReadOnlyVolumeCommandsOnOCI(t *testing.T) {
	tier.Long(t)
	readOnlyVolumeCommands(t, "oci")
}

func readOnlyVolumeCommands(t *testing.T, driver string) {
	c := cluster.Start(t, cluster.Options{Driver: driver})
	c.AddTemplate(cluster.Template, service.GitImage(t, c.Registry))
	create := func(flags ...string) []string {
		t.Helper()
		return strings.Fields(c.Must(append([]string{"sandbox", "create", cluster.Template, "--cpu", "500m", "--memory", "128Mi"}, flags...)...))
	}
	c.Must("volume", "create", "data", "--size", "16Mi")
	writer := create("--volume", "data:/data")[0]
	c.Must("sandbox", "exec", writer, "--", "sh", "-c", "echo hello >/data/note")
	c.Must("sandbox", "delete", writer)

	readers := create("--volume", "data:/data:ro", "--wait", "5m", "--count", "2")
	files := filepath.Join(c.DataDir, "cubelet", "volumes", "*")
	if copies, err := filepath.Glob(files + ".ro"); err != nil || len(copies) != 1 || len(readers) != 2 {
		t.Errorf("%v have the copies %v, %v", readers, copies, err)
	}
	for _, id := range readers {
		r := c.Try("sandbox", "exec", "--user", "0", id, "--", "sh", "-c", "(echo changed >/data/note); rm -f /data/note; cat /data/note")
		if r.Stdout != "hello\n" || strings.Count(r.Stderr, "Read-only file system") != 2 {
			t.Errorf("writing as root: %+v", r)
		}
		if info := c.Must("sandbox", "info", id); !strings.Contains(info, "data@copy-") {
			t.Errorf("sandbox info:\n%s", info)
		}
		if r := c.Try("volume", "delete", "data"); !strings.Contains(r.Stderr, "is mounted read-only by") {
			t.Errorf("deleting a volume with readers: %+v", r)
		}
		c.Must("sandbox", "delete", id)
	}
	c.Must("volume", "delete", "data")
	if left, err := filepath.Glob(files); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
