package oci

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
)

const cgroupRoot = "/sys/fs/cgroup"

// descend moves a shell into a new child of its v2 cgroup, then runs its
// arguments.
const descend = `g=` + cgroupRoot + `$(sed -n 's/^0:://p' /proc/self/cgroup)/runc && mkdir -p "$g" && echo $$ >"$g/cgroup.procs" && exec "$@"`

// within returns a runc command whose container is bound by the limits of s.
// On v1 runc puts the container below its own cgroup. On v2 it puts it beside
// its own, so there runc has to start one level down.
func (d *Driver) within(ctx context.Context, s runtime.Sandbox, args ...string) *exec.Cmd {
	args = append(d.common(), args...)
	var fs unix.Statfs_t
	if unix.Statfs(cgroupRoot, &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC {
		return s.Join(ctx, "/bin/sh", append([]string{"-c", descend, "sh", d.binary}, args...)...)
	}
	return s.Join(ctx, d.binary, args...)
}

// removeStrayCgroups removes what a runc left that was killed before it wrote
// its state. In v1 hierarchies that the cubelet does not use, such as the
// freezer, those cgroups are below this process's own.
func removeStrayCgroups(id string) error {
	b, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(b)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		hierarchy, own, _ := strings.Cut(rest, ":")
		if hierarchy == "" {
			hierarchy = "unified"
		}
		dir := filepath.Join(cgroupRoot, strings.TrimPrefix(hierarchy, "name="), own, id)
		if _, absent := os.Stat(dir); absent == nil {
			err = errors.Join(err, remove(dir))
		}
	}
	return err
}
