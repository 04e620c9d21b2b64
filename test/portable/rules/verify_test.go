package rules

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// noBackground leaves every check and repair to requests.
var noBackground = []string{"PADDOCK_SWEEP_INTERVAL=1h", "PADDOCK_HEAL_REBUILD=false"}

func TestRequestsRepairCopies(t *testing.T) {
	c := newCluster(t)
	c.Must("volume", "create", "data", "--size", "16Mi")
	id := c.createOnFirst(rig.Template, "--volume", "data:/data")
	c.shell(id, "echo kept >/data/file", "")
	c.Master.Start(noBackground...)
	c.Check(c.pauseDurably(id))
	volume, err := c.API.GetVolume(t.Context(), "data")
	c.Check(err)
	for _, lose := range []func(){
		func() { c.Check(os.Remove(c.manifest(id))) },
		func() { c.Check(os.Remove(c.manifest(volume.VolumeID))) },
		func() { c.eachLarge(c.stateDir(), os.Remove) },
		func() { c.eachLarge(c.StoreDir, os.Remove) },
	} {
		lose()
		c.Check(c.pauseDurably(id))
		c.verifies("")
	}

	c.Check(os.Remove(c.manifest(volume.VolumeID)))
	c.verifies("REPAIRED volume", "--quick")
	c.eachLarge(c.StoreDir, alterBytes)
	c.verifies("REPAIRED image")
	c.eachLarge(c.stateDir(), alterBytes)
	c.Must("verify") // the volume may be repaired before its own check
	c.verifies("")

	// An outage is no damage, and no proof either.
	c.Check(os.Rename(c.stateDir(), c.stateDir()+".away"))
	c.failsWith(c.pauseDurably(id), "not_durable", "could not be checked")
	c.verifies("UNCHECKED sandbox, UNCHECKED volume")
	c.Check(errors.Join(c.is(id, "PAUSED host0 DURABLE"), os.Rename(c.stateDir()+".away", c.stateDir())))

	c.Hosts[0].Cubelet.Kill()
	c.Must("sandbox", "resume", id)
	c.shell(id, "cat /data/file", "kept")
}

func TestLostObjects(t *testing.T) {
	tier.Long(t)
	c := newCluster(t)
	for _, scenario := range []func(*cluster){backgroundRepair, lostDependencies, removalChecksCopies, alteredLastCopy} {
		scenario(c)
		c.Master.Start()
		c.clear()
	}
}

// With master.durable_state off, the master repairs a copy and its image unasked.
func backgroundRepair(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	before := c.manifest(id)
	c.eachLarge(c.stateDir(), os.Remove)
	c.eachLarge(c.StoreDir, os.Remove)
	c.Master.Start("PADDOCK_HEAL_REBUILD=false")
	c.Eventually("a new copy", func() error {
		if c.manifest(id) == before {
			return errors.New("it has the old one")
		}
		return nil
	})
	c.verifies("")
}

func lostDependencies(c *cluster) {
	id := c.createOnFirst(rig.Template, "--allow-out", "api.example.test", "--inject", "api.example.test:X-Key=value")
	c.Check(c.pauseDurably(id))
	c.Master.Start(noBackground...)

	c.sql(`UPDATE tenant_authority SET sealed_key = certificate, certificate = sealed_key`)
	c.failsWith(c.pauseDurably(id), "not_durable", "certificate authority")
	c.Check(c.is(id, "PAUSED host0 FAILED"))
	c.sql(`UPDATE tenant_authority SET sealed_key = certificate, certificate = sealed_key`)
	c.Check(c.pauseDurably(id))

	c.sql(`UPDATE artifact SET sha256 = CAST('0' || sha256 AS BLOB)`)
	c.failsWith(c.pauseDurably(id), "not_durable", "rebuilt with other content")
	c.sql(`UPDATE artifact SET sha256 = substr(sha256, 2)`)
	c.Check(c.pauseDurably(id))

	c.Hosts[0].Cubelet.Kill()
	c.Hosts[1].Cubelet.Kill()
	c.eachLarge(c.StoreDir, os.Remove)
	c.verifies("AT_RISK image, AT_RISK sandbox")
	c.failsWith(c.pauseDurably(id), "not_durable", "has lost")
	c.Hosts[0].Cubelet.Start()
	c.Hosts[1].Cubelet.Start()
	c.Master.Start("PADDOCK_HEAL_REBUILD=false")
	c.await(id, "PAUSED host0 DURABLE")
	c.verifies("")
}

func removalChecksCopies(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.Check(c.pauseDurably(id))
	c.Hosts[0].Cubelet.Kill()
	c.Master.Start(append(noBackground, rig.Impatient)...)
	var hidden []string
	c.eachLarge(c.stateDir(), func(path string) error { hidden = append(hidden, path); return os.Rename(path, path+"~") })
	if out := c.soon("host", "remove", "--force", "host0", "-o", "json"); !strings.Contains(out, "keep the host's disk") {
		c.t.Fatalf("the removal trusts the copy: %s", out)
	}
	c.verifies("AT_RISK sandbox")
	for _, path := range hidden {
		c.Check(os.Rename(path+"~", path))
	}
	c.Master.Start()
	c.await(id, "PAUSED nowhere DURABLE")
	c.Hosts[0].Cubelet.Start()
}

// A returning host keeps its data if the copy only seems complete.
func alteredLastCopy(c *cluster) {
	id := c.createOnFirst(rig.Template)
	c.shell(id, "echo kept >/root/file", "")
	c.Check(c.pauseDurably(id))
	c.removeFirst()
	c.eachLarge(c.stateDir(), alterBytes)
	c.Hosts[0].Cubelet.Start()
	c.await(id, "PAUSED nowhere FAILED")
	c.verifies("AT_RISK sandbox", "--quick")
	c.recoverPaused("host0", id)
	c.shell(id, "cat /root/file", "kept")
}

// A bucket loses its data, and an empty host resumes from what a pause has repaired.
func TestLostObjectsOnS3(t *testing.T) {
	tier.Long(t)
	for _, layout := range []string{"whole", "chunks"} {
		t.Run(layout, func(t *testing.T) {
			env := []string{"PADDOCK_DURABLE_STATE=off", "PADDOCK_HEAL_REBUILD=false", "PADDOCK_ARTIFACT_LAYOUT=" + layout}
			c := &cluster{t: t, Cluster: rig.New(t, rig.Options{Hosts: 1, Shared: true, Env: env})}
			id := c.create(rig.Template)
			c.shell(id, "echo kept >/root/file; httpd -p 8080", "")
			c.Check(c.pauseDurably(id))
			c.S3.Partition()
			c.verifies("UNCHECKED image, UNCHECKED sandbox")
			c.Check(c.is(id, "PAUSED host0 DURABLE"))
			c.S3.Heal()

			receipts, err := filepath.Glob(filepath.Join(c.StoreDir, "*.receipt.json"))
			c.Check(errors.Join(err, os.Remove(receipts[0])))
			c.eachLarge(c.StoreDir, os.Remove)
			c.Check(c.pauseDurably(id))
			c.verifies("")
			c.Hosts[0].Wipe()
			c.Master.Start(rig.Impatient)
			c.soon("host", "remove", "--force", "host0")
			c.Master.Start()
			c.Hosts[0].Boot()
			c.soon("sandbox", "resume", id)
			c.shell(id, "pidof httpd >/dev/null; cat /root/file", "kept")
		})
	}
}

// verifies compares the findings of `paddock verify` with want, and checks its exit status.
func (c *cluster) verifies(want string, flags ...string) {
	c.t.Helper()
	out, _, err := c.Try(append([]string{"verify", "-o", "json"}, flags...)...)
	var report client.VerifyReport
	invalid := json.Unmarshal([]byte(out), &report)
	var got []string
	ok := true
	for _, f := range report.Findings {
		got, ok = append(got, f.Status+" "+f.Kind), ok && f.Remedy == ""
	}
	if slices.Sort(got); invalid != nil || strings.Join(got, ", ") != want || ok != (err == nil) || report.Checked["copies"] == 0 {
		c.t.Fatalf("got %s, %v; want %q", out, err, want)
	}
}

// eachLarge changes the large data files of a store, in any layout.
func (c *cluster) eachLarge(dir string, change func(path string) error) {
	c.t.Helper()
	changed := 0
	c.Check(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() || info.Size() < 16<<10 || strings.HasSuffix(path, ".manifest") || strings.HasSuffix(path, ".json") {
			return ignore.NotExist(err)
		}
		changed++
		return ignore.NotExist(change(path))
	}))
	if changed == 0 {
		c.t.Fatal(dir, " has no data")
	}
}

// alterBytes alters one byte in each 16 KiB of a file.
func alterBytes(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for i := 8 << 10; i < len(b); i += 16 << 10 {
		b[i]++
	}
	return os.WriteFile(path, b, 0o600)
}
