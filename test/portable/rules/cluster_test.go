package rules

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

// cluster has two hosts with room for two sandboxes each.
type cluster struct {
	*rig.Cluster
	t  *testing.T
	db *store.Store
}

func newCluster(t *testing.T) *cluster {
	return startCluster(t, rig.Options{Hosts: 2, Env: []string{"PADDOCK_DURABLE_STATE=off", "PADDOCK_MAX_SANDBOXES=2"}})
}

func startCluster(t *testing.T, o rig.Options) *cluster {
	c := &cluster{t: t, Cluster: rig.New(t, o)}
	var err error
	c.db, err = store.Open(t.Context(), store.Options{DSN: "sqlite:" + filepath.Join(c.Dir, "control", "paddock.db")})
	c.Check(err)
	t.Cleanup(func() { c.Check(c.db.Close()) })
	return c
}

func (c *cluster) stateDir() string { return filepath.Join(c.Dir, "control", "saved-state") }

// soon repeats a command until it succeeds: the master's view of the hosts lags behind them.
func (c *cluster) soon(args ...string) (out string) {
	c.t.Helper()
	c.Eventually(strings.Join(args, " "), func() (err error) {
		out, _, err = c.Try(args...)
		return err
	})
	return out
}

func (c *cluster) create(template string, flags ...string) string {
	c.t.Helper()
	return c.soon(append([]string{"sandbox", "create", template, "--cpu", "1", "--memory", "128Mi"}, flags...)...)
}

// createOnFirst creates a sandbox on host0 that may move.
func (c *cluster) createOnFirst(template string, flags ...string) string {
	c.t.Helper()
	c.Must("host", "cordon", "host1")
	id := c.create(template, flags...)
	c.Must("host", "uncordon", "host1")
	return id
}

func (c *cluster) shell(id, script, want string) {
	c.t.Helper()
	if got, err := c.Shell(c.t.Context(), id, script); err != nil || got != want {
		c.t.Fatalf("%s: got %q, %v; want %q", script, got, err, want)
	}
}

func (c *cluster) pauseDurably(id string) error {
	_, err := c.API.PauseSandbox(c.t.Context(), client.PauseRequest{SandboxID: id, Durable: true})
	return err
}

func (c *cluster) resume(r client.ResumeRequest) error {
	_, err := c.API.ResumeSandbox(c.t.Context(), r)
	return err
}

func (c *cluster) failsWith(err error, code string, parts ...string) {
	c.t.Helper()
	e, ok := errors.AsType[*client.Error](err)
	if !ok || e.Code != code {
		c.t.Fatalf("got %v, want %s", err, code)
	}
	for _, part := range parts {
		if text := e.Message + "; " + e.Remedy; !strings.Contains(text, part) {
			c.t.Fatalf("%q is missing from %q", part, text)
		}
	}
}

func compare(status, host string, d *client.Durability, want string) error {
	if got := fmt.Sprint(status, " ", cmp.Or(host, "nowhere"), " ", cmp.Or(d, &client.Durability{Status: "local"}).Status); got != want {
		return fmt.Errorf("it is %s (%+v), want %s", got, d, want)
	}
	return nil
}

// is compares a sandbox's status, host and durability with want.
func (c *cluster) is(id, want string) error {
	s, err := c.API.GetSandbox(c.t.Context(), id)
	if err != nil {
		return err
	}
	return compare(s.Status, s.HostID, s.Durable, want)
}

func (c *cluster) await(id, want string) {
	c.t.Helper()
	c.Eventually(want, func() error { return c.is(id, want) })
}

func (c *cluster) volumeIs(name, want string) error {
	v, err := c.API.GetVolume(c.t.Context(), name)
	if err != nil {
		return err
	}
	return compare(v.Status, v.HostID, v.Durable, want)
}

func (c *cluster) sql(statement string, args ...any) {
	c.t.Helper()
	c.Eventually(statement, func() error {
		return c.db.Update(c.t.Context(), func(tx *store.Tx) error { return tx.ExecVersioned(c.t.Context(), statement, args...) })
	})
}

// manifest returns the file of an object's copy.
func (c *cluster) manifest(id string) string {
	c.t.Helper()
	stored, err := store.Read(c.t.Context(), c.db, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(c.t.Context(), tx, id) })
	c.Check(err)
	return filepath.Join(c.stateDir(), stored.Manifest+".manifest")
}

// clear deletes all sandboxes, snapshots and volumes, and waits until the hosts are empty.
func (c *cluster) clear() {
	c.t.Helper()
	ctx := c.t.Context()
	sandboxes, err1 := c.API.ListSandboxes(ctx, client.SandboxQuery{})
	snapshots, err2 := c.API.ListSnapshots(ctx, "")
	volumes, err3 := c.API.ListVolumes(ctx)
	c.Check(errors.Join(err1, err2, err3))
	// A delete that fails continues in the background.
	for _, s := range sandboxes {
		_ = c.API.DeleteSandbox(ctx, s.SandboxID)
	}
	for _, n := range snapshots {
		_ = c.API.DeleteSnapshot(ctx, n.SnapshotID)
	}
	for _, v := range volumes {
		c.soon("volume", "delete", v.Name)
	}
	for _, h := range c.Hosts {
		c.Eventually("an empty "+h.ID, h.CheckEmpty)
	}
}

// awaitNoCopies waits until the store has no manifest and no chunk.
func (c *cluster) awaitNoCopies() {
	c.t.Helper()
	c.Eventually("an empty store", func() error {
		return filepath.WalkDir(c.stateDir(), func(path string, d fs.DirEntry, err error) error {
			if err == nil && (strings.HasSuffix(path, ".manifest") || len(d.Name()) == 64 || !d.IsDir() && strings.Contains(path, "/packs/")) {
				err = fmt.Errorf("it has %s", path)
			}
			return err
		})
	})
}
