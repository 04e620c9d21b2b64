package cluster

import "github.com/paddock-dev/paddock/client"

// ReadySnapshots waits until each snapshot with that name is ready or has failed, and returns the IDs of the former.
func (c *Cluster) ReadySnapshots(name string) (ids []string) {
	c.tb.Helper()
	c.Eventually("the outcome of each snapshot named "+name, func() bool {
		list, err := c.Master.ListSnapshots(c.tb.Context(), "")
		ids = nil
		for _, s := range list {
			if s.Name != name {
				continue
			}
			if s.Status == client.StatusReady {
				ids = append(ids, s.SnapshotID)
			} else if s.Status != client.StatusFailed {
				return false
			}
		}
		return err == nil
	})
	return ids
}
