package rules

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestEncryptionKeyChanges(t *testing.T) {
	tier.Long(t)
	c := newCluster(t)
	id := c.createOnFirst(rig.Template)
	c.shell(id, "head -c 16000000 /dev/urandom >/root/file; md5sum /root/file >/root/sum", "")
	c.Check(c.pauseDurably(id))
	keyID := func() (key string) {
		c.Eventually("the key's status", func() error {
			s, err := c.API.GetEncryptionKey(t.Context())
			key = s.KeyID
			return err
		})
		return key
	}
	resumeElsewhere := func(holder *rig.Host) {
		holder.Cubelet.Kill()
		c.soon("sandbox", "resume", id)
		c.shell(id, "md5sum -c /root/sum", "/root/file: OK")
		holder.Cubelet.Start()
		c.Eventually("an empty former holder", holder.CheckEmpty)
		c.Check(c.pauseDurably(id))
	}

	// The generated key changes twice, and unchanged data is not uploaded again.
	original, before := keyID(), c.bytesInStore()
	for range 2 {
		c.Must("encryption-key", "rotate")
		c.Must("sandbox", "resume", id)
		c.Check(c.pauseDurably(id))
	}
	if after := c.bytesInStore(); keyID() == original || after > before*3/2 {
		t.Fatalf("key %s after %s; the store grew from %d to %d bytes", keyID(), original, before, after)
	}

	// The newest key and the store suffice when the database knows of no rotation.
	c.Master.Kill()
	c.Check(os.Remove(filepath.Join(c.Dir, "control", "secrets", "previous-encryption-key")))
	c.sql(`UPDATE master_key SET key_id = ?`, original)
	c.sql(`DELETE FROM key_history`)
	c.Master.Start()
	resumeElsewhere(c.Hosts[0])

	c.Master.Kill()
	c.sql(`DELETE FROM key_holder`) // instead of waiting for their expiry
	c.Master.Start("PADDOCK_ENCRYPTION_KEY=" + strings.Repeat("x", 32))
	c.Must("encryption-key", "reset", "--confirm", keyID())
	c.Check(c.pauseDurably(id))
	resumeElsewhere(c.Hosts[1])

	// The reset that version 0.3.0 documented, while the holder cannot upload.
	c.Master.Kill()
	c.Hosts[0].Cubelet.Kill()
	c.sql(`DELETE FROM master_key`)
	c.Master.Start("PADDOCK_ENCRYPTION_KEY=" + strings.Repeat("y", 32))
	keyID()
	list, err := c.API.ListSandboxes(t.Context(), client.SandboxQuery{})
	if err != nil || len(list) != 1 || list[0].Durable.Status == "DURABLE" {
		t.Fatalf("%+v, %v", list, err)
	}
	c.Hosts[0].Cubelet.Start()
	c.soon("sandbox", "pause", "--durable", id)
	resumeElsewhere(c.Hosts[0])
}

// bytesInStore leaves out runsc, which the master stores in the background, and the temporary files of unfinished writes.
func (c *cluster) bytesInStore() (total int64) {
	c.Eventually("the size of the store", func() error {
		total = 0
		return filepath.Walk(c.stateDir(), func(path string, info fs.FileInfo, err error) error {
			if filepath.Base(path) == "runtimes" {
				return filepath.SkipDir
			} else if err == nil && !strings.HasPrefix(info.Name(), ".put-") {
				total += info.Size()
			}
			return err
		})
	})
	return total
}
