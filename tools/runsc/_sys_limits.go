// Package sys is gVisor's. scripts/runsc.sh adds this file to it.
package sys

import (
	"fmt"

	"gvisor.dev/gvisor/pkg/context"
	"gvisor.dev/gvisor/pkg/sentry/fsimpl/kernfs"
	"gvisor.dev/gvisor/pkg/sentry/kernel"
	"gvisor.dev/gvisor/pkg/sentry/kernel/auth"
)

func (d *dir) child(name string) (found kernfs.Inode) {
	d.ForEachChild(func(n string, inode kernfs.Inode) {
		if n == name {
			found = inode
		}
	})
	return found
}

// RefreshCPUs makes /sys/devices/system/cpu follow the CPU limit.
func (fs *filesystem) RefreshCPUs(ctx context.Context) {
	k := kernel.KernelFromContext(ctx)
	cpus := fs.root.child("devices").(*dir).child("system").(*dir).child("cpu").(*dir)
	file := func(name string) *cpuFile { return cpus.child(name).(*cpuFile) }
	file("online").maxCores = k.OnlineCPUs()
	before, after := file("present").maxCores, k.PresentCPUs()
	if before == after {
		return
	}
	file("present").maxCores, file("possible").maxCores = after, after
	for i := range before {
		cpus.Drop(fmt.Sprint("cpu", i)).DecRef(ctx)
		cpus.DecLinks()
	}
	fresh := cpuDir(ctx, fs, auth.NewRootCredentials(k.RootUserNamespace())).(*dir)
	defer fresh.DecRef(ctx)
	for i := range after {
		name := fmt.Sprint("cpu", i)
		cpus.IncLinks(cpus.Populate(map[string]kernfs.Inode{name: fresh.Drop(name)}))
	}
}

// cpuList formats the first n CPUs as Linux does.
func cpuList(n uint) string {
	if n == 1 {
		return "0\n"
	}
	return fmt.Sprintf("0-%d\n", n-1)
}
