package sandbox

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

var (
	tmpfsSetting = lazyregexp.New(`^(mode=[0-7]{3,4}|uid=\d{1,9}|gid=\d{1,9})$`)
	tmpfsSize    = lazyregexp.New(`^size=([1-9]\d{0,12})([kmg]?)$`)
)

// Tmpfs is a file system in memory.
type Tmpfs struct {
	Path           string
	Exec, ReadOnly bool
	Settings       []string // such as size=4096
}

// IsSystemPath reports whether a clean, absolute path is / or belongs to a file system that every sandbox needs.
func IsSystemPath(name string) bool {
	top, _, _ := strings.Cut(name[1:], "/")
	return slices.Contains([]string{"", "proc", "sys", "dev"}, top)
}

// ParseTmpfs reads the options of Docker's --tmpfs for each path. Parents precede their children in the result.
func ParseTmpfs(mounts map[string]string) (list []Tmpfs, _ error) {
	for at, options := range mounts {
		if !path.IsAbs(at) || len(at) > 1024 || strings.ContainsRune(at, 0) || IsSystemPath(path.Clean(at)) {
			return nil, fault.New(fault.InvalidInput, "tmpfs %.100q: must be an absolute path other than /, and outside /proc, /sys and /dev", at)
		}
		t, settings := Tmpfs{Path: path.Clean(at)}, map[string]string{"mode": "1777"}
		for option := range strings.SplitSeq(strings.ToLower(options), ",") {
			name, value, _ := strings.Cut(option, "=")
			switch size := tmpfsSize.FindStringSubmatch(option); {
			case option == "exec" || option == "noexec":
				t.Exec = option == "exec"
			case option == "ro" || option == "rw":
				t.ReadOnly = option == "ro"
			case size != nil:
				n, _ := strconv.ParseInt(size[1], 10, 64) // it has only digits
				shift := map[string]int{"k": 10, "m": 20, "g": 30}[size[2]]
				settings[name] = strconv.FormatInt(min(n, 1<<50>>shift)<<shift, 10)
			case tmpfsSetting.MatchString(option):
				settings[name] = value
			case !slices.Contains([]string{"", "defaults", "nosuid", "nodev"}, option):
				return nil, fault.New(fault.Unsupported, "tmpfs %s: the option %.50q is not one of size, mode, uid, gid, exec, noexec, ro, rw, nosuid and nodev", at, option)
			}
		}
		for name, value := range settings {
			t.Settings = append(t.Settings, name+"="+value)
		}
		slices.Sort(t.Settings)
		list = append(list, t)
	}
	slices.SortFunc(list, func(a, b Tmpfs) int { return strings.Compare(a.Path, b.Path) })
	return list, nil
}

// Options returns the mount's options for an OCI runtime.
func (t Tmpfs) Options() []string {
	options := append([]string{"nosuid", "nodev"}, t.Settings...)
	if !t.Exec {
		options = append(options, "noexec")
	}
	if t.ReadOnly {
		options = append(options, "ro")
	}
	return options
}
