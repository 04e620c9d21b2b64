package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ProportionalBytes returns the PSS of all host processes of sandboxes that did not come from a pool.
// Unlike a cgroup's charge, it includes shared pages that another cgroup has loaded. Call it within [Try].
func ProportionalBytes(ids []string) (sum int64) {
	var counted []int
	for _, dir := range Must(filepath.Glob("/proc/[0-9]*")) {
		groups, _ := os.ReadFile(filepath.Join(dir, "cgroup")) // the process may have ended
		if !slices.ContainsFunc(ids, func(id string) bool { return strings.Contains(string(groups), "/"+id) }) {
			continue
		}
		var pid int
		Must(fmt.Sscan(filepath.Base(dir), &pid))
		if slices.ContainsFunc(counted, func(other int) bool { return sameAddressSpace(pid, other) }) {
			continue
		}
		counted = append(counted, pid)
		rollup, _ := os.ReadFile(filepath.Join(dir, "smaps_rollup")) // likewise
		if _, rest, ok := strings.Cut(string(rollup), "\nPss:"); ok {
			var kib int64
			Must(fmt.Sscan(rest, &kib))
			sum += kib << 10
		}
	}
	return sum
}

// sameAddressSpace is true for the processes that gVisor uses as threads of one stub. Each reports the
// PSS of them all.
func sameAddressSpace(a, b int) bool {
	const kcmpVM = 1
	order, _, errno := unix.Syscall(unix.SYS_KCMP, uintptr(a), uintptr(b), kcmpVM)
	if errno != 0 && errno != unix.ESRCH {
		Check(fmt.Errorf("kcmp: %w", errno))
	}
	return errno == 0 && order == 0
}
