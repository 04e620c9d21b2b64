package portable

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestReadersKeepTheirVersion(t *testing.T) {
	tier.Slice(t)
	readersKeepTheirVersion(t, "runsc", true)
}

func TestReadersKeepTheirVersionOnMicroVM(t *testing.T) {
	tier.Long(t)
	readersKeepTheirVersion(t, "microvm", false)
}

// A reader's version outlasts later writes, their collection, a restart, forks and a move.
func readersKeepTheirVersion(t *testing.T, driver string, shared bool) {
	c := rig.New(t, rig.Options{Hosts: 2, Shared: shared, Env: append(service.DriverEnv(driver), "PADDOCK_DURABLE_STATE=off", "PADDOCK_DURABLE_RETENTION=1s")})
	ctx := t.Context()
	create := func(flags ...string) string {
		t.Helper()
		return c.Must(append([]string{"sandbox", "create", rig.Template, "--driver", driver, "--memory", "128Mi", "--timeout", "1h"}, flags...)...)
	}
	prints := func(id, host, want, script string) {
		t.Helper()
		contains(t, c.Must("sandbox", "info", id), host)
		if got, err := c.Shell(ctx, id, script); err != nil || got != want {
			t.Fatalf("%s: %q, %v; want %q", script, got, err, want)
		}
	}
	write := func(text string) (version string) {
		t.Helper()
		id := create("--volume", "data:/data")
		prints(id, "host0", "", "for f in a b c; do echo "+text+" >/data/$f; done")
		c.Must("sandbox", "delete", id)
		c.Must("volume", "persist", "data")
		v, err := c.API.GetVolume(ctx, "data")
		c.Check(err)
		return v.Version
	}
	awaitExpiry := func(version string) {
		t.Helper()
		q := client.SandboxCreateRequest{TemplateID: rig.Template, NamedVolumes: []client.NamedVolumeMount{{Name: "data", Path: "/data", ReadOnly: true, Version: version}}}
		c.Eventually("the expiry of "+version, func() error {
			if _, err := c.API.PreviewSandbox(ctx, q); err == nil || !strings.Contains(err.Error(), "has no version") {
				return cmp.Or(err, errors.New("it can be mounted"))
			}
			return nil
		})
	}

	c.Must("host", "cordon", "host1")
	c.Must("volume", "create", "data", "--size", "16Mi")
	c.Must("volume", "create", "out", "--size", "16Mi")
	first := write("1")
	reader := create("--volume", "data:/data:ro")
	prints(reader, "host0", "1", "(echo 0 >/data/a) 2>/dev/null || cat /data/a; exec >/dev/null 2>&1; sleep 1d </data/a &")
	c.Hosts[0].Cubelet.Start()
	c.Hosts[0].Await("healthy")
	second := write("2")
	prints(reader, "host0", "1", "cat /data/b")
	snapshot := c.Must("sandbox", "snapshot", reader)
	c.Must("sandbox", "rollback", reader, snapshot)
	clone := c.Must("sandbox", "clone", reader)
	prints(clone, "host0", "1", "pidof sleep >/dev/null && cat /data/c")
	c.Must("sandbox", "delete", reader, clone)

	write("3")
	awaitExpiry(second) // only the snapshot keeps the first
	mixed := create("--volume", "data:/data:ro", "--volume", "out:/out", "--wait", "1m")
	prints(mixed, "host0", "", "cat /data/a >/out/a; exec >/dev/null 2>&1; sleep 1d </data/a &")
	c.Must("host", "uncordon", "host1")
	c.Must("host", "drain", "host0", "--move", "--wait", "--timeout", "6m")
	prints(mixed, "host1", "3 3", "pidof sleep >/dev/null && echo $(cat /data/b /out/a)")
	fork := c.Must("sandbox", "create", snapshot)
	contains(t, c.Must("sandbox", "info", fork), "data@"+first+":/data:ro")
	c.Must("sandbox", "pause", "--memory=false", fork)
	c.Must("sandbox", "resume", fork)
	prints(fork, "host1", "1", "cat /data/c")
	named := create("--volume", "data@"+first+":/old:ro")
	prints(named, "host1", "1", "cat /old/a")
	c.Must("sandbox", "delete", mixed, fork, named)

	_, stderr, _ := c.Try("volume", "delete", "data")
	contains(t, stderr, "is mounted read-only by "+snapshot)
	c.Must("snapshot", "delete", snapshot)
	awaitExpiry(first)
	c.Must("volume", "delete", "data", "out")
	for _, h := range c.Hosts {
		c.Eventually("no copies on "+h.ID, func() error {
			left, err := os.ReadDir(filepath.Join(h.DataDir, "cubelet", "volumes"))
			if len(left) > 0 {
				return fmt.Errorf("it has %v", left)
			}
			return err
		})
	}
}
