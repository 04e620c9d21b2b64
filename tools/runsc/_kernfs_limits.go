// Package kernfs is gVisor's. scripts/runsc.sh adds this file to it.
package kernfs

// Drop removes a child that Populate added, and returns it with its reference.
func (o *OrderedChildren) Drop(name string) Inode {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := o.set[name]
	s.static = false
	o.removeLocked(name)
	return s.inode
}
