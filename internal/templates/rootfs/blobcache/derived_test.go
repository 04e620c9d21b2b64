package blobcache_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/test/tier"
)

// An archive can be far larger than the estimate from its compressed size.
func TestADraftStopsAtTheQuotaAndAtReservedSpace(t *testing.T) {
	tier.Integration(t)
	for name, limit := range map[string]struct{ quota, reserved int64 }{"quota": {16 << 20, 0}, "reserved": {1 << 30, 48 << 20}} {
		t.Run(name, func(t *testing.T) {
			dir := smallDisk(t, 64<<20)
			cubelet := filepath.Join(dir, "cubelet")
			if err := os.Mkdir(cubelet, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := diskspace.Publish(cubelet, limit.reserved); err != nil {
				t.Fatal(err)
			}
			diskspace.Honor(dir)
			d, err := open(t, filepath.Join(dir, "cache"), limit.quota).CreateDerived("archive")
			if err != nil {
				t.Fatal(err)
			}
			defer d.Close()
			for range 40 {
				if _, err := d.Write(make([]byte, 1<<20)); err != nil {
					t.Fatal(err)
				}
			}
			if info, _ := d.File.Stat(); info.Size() > 16<<20 {
				t.Errorf("the draft has %d MiB", info.Size()>>20)
			}
			if d.Commit() == nil {
				t.Error("an incomplete draft was committed")
			}
		})
	}
}
