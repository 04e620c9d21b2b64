package rules

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
)

func TestPackedState(t *testing.T) {
	c := newCluster(t)
	c.Must("host", "cordon", "host1")
	inheritedSize(c)
	lateDamage(t, c)
}

// The pages of a deleted snapshot count for the next one.
func inheritedSize(c *cluster) {
	id := c.create(rig.Template)
	c.shell(id, "head -c 2000000 /dev/urandom >/root/file", "")
	first, second := c.Must("sandbox", "snapshot", "--memory=false", id), c.Must("sandbox", "snapshot", "--memory=false", id)
	counts := func(want bool) error {
		var s client.Snapshot
		c.Check(json.Unmarshal([]byte(c.Must("snapshot", "info", second, "-o", "json")), &s))
		if s.SizeBytes > 2000000 != want {
			return fmt.Errorf("the second snapshot counts %d bytes", s.SizeBytes)
		}
		return nil
	}
	c.Check(counts(false))
	c.Must("snapshot", "delete", first)
	c.Eventually("the new size", func() error { return counts(true) })
	c.Must("sandbox", "delete", id)
}

// Damage that is found after a resume leaves the durable copy usable.
func lateDamage(t *testing.T, c *cluster) {
	id := c.create(rig.Template)
	c.shell(id, "echo precious >/root/file; echo memory >/dev/shm/file", "")
	c.Check(c.pauseDurably(id))
	packs, err := filepath.Glob(filepath.Join(c.Hosts[0].DataDir, "cubelet", "sandboxes", "*", "kept-*", "files", "*.pack"))
	if len(packs) != 1 {
		t.Fatalf("packs: %v, %v", packs, err)
	}
	b, readErr := os.ReadFile(packs[0])
	info, err := os.Stat(packs[0])
	c.Check(errors.Join(readErr, err))
	c.Check(os.WriteFile(packs[0], bytes.ReplaceAll(b, []byte("precious"), []byte("spurious")), 0o600))
	c.Check(os.Chtimes(packs[0], info.ModTime(), info.ModTime()))

	c.Must("sandbox", "resume", id)
	c.Eventually("the host's pause", func() error {
		if info := c.Must("sandbox", "info", id); !strings.Contains(info, "memory_image_damaged") {
			return errors.New(info)
		}
		return nil
	})
	if c.pauseDurably(id) == nil {
		t.Error("the damaged state was uploaded")
	}
	c.failsWith(c.resume(client.ResumeRequest{SandboxID: id}), "resume_failed", "memory_image_damaged")
	c.soon("sandbox", "resume", "--allow-outdated", id)
	c.shell(id, "cat /root/file /dev/shm/file", "precious\nmemory")
}
