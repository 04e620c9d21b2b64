package server

import (
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// checkRunsc explains a missing gVisor, which `go build` does not put beside the program.
func checkRunsc(c config.Cubelet) error {
	if _, err := os.Stat(c.Runsc); errors.Is(err, os.ErrNotExist) && slices.Contains(c.Drivers, host.DriverRunsc) {
		return &fault.Error{
			Code: fault.ToolMissing, Message: "gVisor is missing: " + c.Runsc + " does not exist",
			Remedy: "in a clone, run `make up`, which builds it and starts Paddock; elsewhere, install the package or set cubelet.runsc",
		}
	}
	return nil
}

// checkContainer names everything that the container lacks, with the flags that provide it.
func checkContainer(dataDir string) error {
	var problems []error
	var flags []string
	add := func(problem, flag string) {
		problems, flags = append(problems, errors.New(problem)), append(flags, flag)
	}
	if missing := missingPrivileges(); len(missing) > 0 {
		add("it lacks "+strings.Join(missing, ", "), "add --privileged to `docker run` (in Compose, privileged: true); rootless Docker cannot grant this")
	}
	if dir := datadir.ExistingAncestor(dataDir); mountID(dir) == mountID("/") || isTmpfs(dir) {
		add(dataDir+" is not on a volume, so all data would be lost with the container", "add --volume paddock:"+dataDir+" (in Compose, under volumes)")
	}
	if !isTmpfs("/run") {
		add("/run is not a tmpfs, so the process IDs in it would outlast a restart", "add --tmpfs /run (in Compose, tmpfs: /run)")
	}
	if len(problems) == 0 {
		return nil
	}
	return &fault.Error{Code: fault.MachineUnfit, Message: "this container cannot run sandboxes", Cause: errors.Join(problems...), Remedy: strings.Join(flags, "\n")}
}

func missingPrivileges() (missing []string) {
	var held [2]unix.CapUserData
	_ = unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &held[0]) // a failure shows none
	has := func(capability int) bool { return held[0].Effective&(1<<capability) != 0 }
	_, cgroupErr := cgroup.Check()
	for _, p := range []struct {
		name string
		ok   bool
	}{
		{"CAP_SYS_ADMIN", has(unix.CAP_SYS_ADMIN)},
		{"CAP_NET_ADMIN", has(unix.CAP_NET_ADMIN)},
		{"CAP_SYS_PTRACE", has(unix.CAP_SYS_PTRACE)},
		{"writable cgroups with the memory, cpu and pids controllers", cgroupErr == nil},
		{"a writable /proc/sys", unix.Access("/proc/sys/net/ipv4/ip_forward", unix.W_OK) == nil},
		{"/dev/loop-control", unix.Access("/dev/loop-control", unix.W_OK) == nil},
	} {
		if !p.ok {
			missing = append(missing, p.name)
		}
	}
	return missing
}

// mountID identifies the mount that holds path. Device numbers would not do: with some of Docker's
// storage drivers, the root and the volumes share one.
func mountID(path string) uint64 {
	var s unix.Statx_t
	_ = unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, &s) // the callers' paths exist
	return s.Mnt_id
}

func isTmpfs(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && s.Type == unix.TMPFS_MAGIC
}
