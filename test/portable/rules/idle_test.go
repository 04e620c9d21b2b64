package rules

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

func TestIdleSandbox(t *testing.T) {
	c := newCluster(t)
	id := c.createOnFirst(rig.Template, "--idle-pause", "100ms")
	c.shell(id, "echo intact >/root/other; echo memory >/dev/shm/file", "")
	drainWhileIdle(c, id)
	damageWhileIdle(c, id)
}

func (c *cluster) info(id string) *client.Sandbox {
	c.t.Helper()
	s, err := c.API.GetSandbox(c.t.Context(), id)
	c.Check(err)
	return s
}

func (c *cluster) awaitIdle(id, host string) (s *client.Sandbox) {
	c.t.Helper()
	c.Eventually("an idle pause on "+host, func() error {
		if s = c.info(id); !s.Idle || s.Moving || s.Status != client.SandboxPaused || s.HostID != host {
			return fmt.Errorf("it is %+v", s)
		}
		return nil
	})
	return s
}

// Each wake-up would abort the move, so calls must wait for it.
func drainWhileIdle(c *cluster, id string) {
	c.awaitIdle(id, "host0")
	c.Master.Start("PADDOCK_FAILPOINTS=master.durable.after_install=hang")
	c.Must("host", "drain", "host0", "--move")
	c.await(id, "PAUSED host0 DURABLE")
	if !c.info(id).Moving {
		c.t.Error("calls do not wait for the move")
	}
	_, err := c.API.SetSandboxTimeout(c.t.Context(), client.TimeoutRequest{SandboxID: id, Timeout: 7200})
	c.Check(err)
	c.Master.Kill()
	c.Master.Start()
	if c.awaitIdle(id, "host1").EndAt == "" {
		c.t.Error("the move stopped the timeout")
	}
	c.shell(id, "cat /dev/shm/file", "memory")
}

// A sandbox that cannot wake must keep its files for a recovery.
func damageWhileIdle(c *cluster, id string) {
	c.shell(id, "echo precious >/root/file", "")
	c.awaitIdle(id, "host1")
	packs, err := filepath.Glob(filepath.Join(c.Hosts[1].DataDir, "cubelet", "sandboxes", "*", "kept-*", "files", "*.pack"))
	c.Check(err)
	for _, pack := range packs {
		b, err := os.ReadFile(pack)
		c.Check(err)
		c.Check(os.WriteFile(pack, bytes.ReplaceAll(b, []byte("precious"), []byte("spurious")), 0o600))
	}
	_, _, err = c.Try("tpl", "commit", id, "--alias", "recovered")
	if s := c.info(id); s.Status != client.SandboxPaused || s.Idle || s.EndAt != "" {
		c.t.Errorf("the damaged sandbox will expire: %+v", s)
	}
	c.Check(err)
	if _, _, err := c.Try("sandbox", "snapshot", id); err == nil {
		c.t.Error("a snapshot of the damaged state succeeded")
	}
	c.shell(c.create("recovered"), "cat /root/other", "intact")
}
