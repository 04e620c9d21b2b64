package cluster

import (
	"os"
	"slices"
)

// RestoreBackup stops all processes, replaces DataDir with an archive of `paddock backup`, and starts those that the
// options ask for.
func (c *Cluster) RestoreBackup(archive string) {
	c.tb.Helper()
	for _, p := range slices.Backward(c.processes.all()) {
		if p.Running() {
			c.Stop(p.Name)
		}
	}
	c.Check(os.RemoveAll(c.DataDir))
	c.Must("restore", archive)
	c.Up()
}
