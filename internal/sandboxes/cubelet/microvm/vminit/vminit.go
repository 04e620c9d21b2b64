// Package vminit is the init process of a sandbox's virtual machine. At the host's request it sets up
// the root file system, network and limits, and runs the first program as PID 1 of a namespace of its
// own. It ends the machine when that program ends. It must never run on a host, and the host must never
// rely on it for its own safety.
package vminit

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Main runs init with the arguments of the process.
func Main(args []string) error {
	if args[0] == modprobePath {
		return loadOnDemand(args[len(args)-1])
	}
	if _, err := os.Stat(OnDemandDir); err != nil || os.Getpid() != 1 {
		return errors.New("this program runs only inside a virtual machine of the microvm driver")
	}
	if args[0] == enterName {
		_, err := fmt.Fprint(os.NewFile(startedFD, "started"), enter(args[1]))
		return err
	}
	powerOff("paddock-vminit:", run(slices.Contains(args, SalvageArg)))
	return nil
}

// powerOff prints its arguments and ends the machine. An exit of init would bury them under a kernel panic.
func powerOff(words ...any) {
	fmt.Fprintln(os.Stderr, words...)
	_ = unix.IoctlSetInt(unix.Stderr, unix.TCSBRK, 1) // drains the console, if it can
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)    // QEMU exits instead
}

// run returns only on failure. Its files and goroutines end with the machine.
func run(salvage bool) (err error) {
	steps := []func() error{mountKernel, loadModules}
	if !salvage {
		steps = append(steps, mountDisks, tuneKernel, relaxTimers, prepareNetwork)
	}
	if err := inOrder(steps...); err != nil {
		return err
	}
	go syncRegularly()
	m := &machine{}
	if m.output, err = openPort(OutputPort); err != nil {
		return err
	}
	if m.control, err = openPort(ControlPort); err != nil {
		return err
	}
	return m.serve()
}

func inOrder(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// mountKernel mounts what init itself needs; the sandbox sees none of it.
func mountKernel() error {
	return mountAll([]mountPoint{
		{"dev", "/dev", "devtmpfs", 0, ""},
		{"proc", "/proc", "proc", restrictedFlags, ""},
		{"sysfs", "/sys", "sysfs", restrictedFlags, ""},
		{"cgroup2", cgroups, "cgroup2", restrictedFlags, ""},
	})
}

func tuneKernel() error {
	return errors.Join(
		// As under Docker.
		set("/proc/sys/net/ipv4/ip_unprivileged_port_start", 0),
		set("/proc/sys/net/ipv4/ping_group_range", "0 2147483647"),
		// The defaults grow with the memory, and are too low for a small machine.
		set("/proc/sys/fs/file-max", 1<<24),
		set("/proc/sys/fs/inotify/max_user_watches", 1<<19),
		set("/proc/sys/kernel/threads-max", 1<<16),
		// Support for huge pages would otherwise keep up to a twentieth of the memory free.
		set("/proc/sys/vm/min_free_kbytes", 4<<10),
		// Bounds what a crash loses.
		set("/proc/sys/vm/dirty_expire_centisecs", 500),
		unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY}),
	)
}

// relaxTimers lets init's timers fire late. While it is busy, the Go runtime sets one every 20 µs, and each
// needs the hypervisor.
func relaxTimers() error {
	threads, err := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		err = errors.Join(err, set("/proc/"+thread.Name()+"/timerslack_ns", (5*time.Millisecond).Nanoseconds()))
	}
	return err
}

// set writes a setting of the kernel.
func set(path string, value any) error { return os.WriteFile(path, fmt.Append(nil, value), 0) }
