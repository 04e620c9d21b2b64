// Package portable tests that sandboxes, snapshots and volumes outlive their hosts.
package portable
