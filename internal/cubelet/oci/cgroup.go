package oci

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
)

const cgroupRoot = "/sys/fs/cgroup"

// removeStrayCgroups removes what a runc left that was killed before it wrote
// its state. In v1 hierarchies that the cubelet does not use, such as the
// freezer, those cgroups are below this process's own.
func removeStrayCgroups(id string) error {
	b, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(b)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		hierarchy, own, _ := strings.Cut(rest, ":")
		hierarchy = cmp.Or(hierarchy, "unified")
		dir := filepath.Join(cgroupRoot, strings.TrimPrefix(hierarchy, "name="), own, id)
		if _, absent := os.Stat(dir); absent == nil {
			err = errors.Join(err, remove(dir))
		}
	}
	return err
}
