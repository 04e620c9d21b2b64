package dockerapi

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const useBind = "mount a directory of this machine, with an absolute path"

// mountOption is a --mount. The names of its fields are Docker's.
type mountOption struct {
	Type, Source, Target string
	ReadOnly             bool   `json:",omitempty"`
	Consistency          string `json:",omitempty"` // has no effect on Linux
	BindOptions          struct {
		Propagation      string `json:",omitempty"`
		CreateMountpoint bool   `json:",omitempty"`
	} `json:",omitzero"`
	TmpfsOptions struct {
		SizeBytes int64  `json:",omitempty"`
		Mode      uint32 `json:",omitempty"`
	} `json:",omitzero"`
}

// bind is a bind mount.
type bind struct {
	Source string // on the machine of the server that created the container
	containerlink.Mount
}

// parseBind reads a -v as a --mount. The source may begin with a drive, as in C:\work.
func parseBind(text string) (m mountOption) {
	drive := filepath.VolumeName(text)
	parts := strings.SplitN(text[len(drive):], ":", 3)
	if len(parts) == 1 {
		return mountOption{Type: "volume", Target: text}
	}
	m = mountOption{Type: "bind", Source: drive + parts[0], Target: parts[1]}
	m.BindOptions.CreateMountpoint = true
	if !filepath.IsAbs(m.Source) {
		m.Type = "volume"
	}
	for option := range strings.SplitSeq(strings.Join(parts[2:], ""), ",") {
		m.ReadOnly = m.ReadOnly || option == "ro"
		if !slices.Contains([]string{"", "ro", "rw", "z", "Z", "cached", "delegated", "consistent"}, option) {
			m.BindOptions.Propagation = option
		}
	}
	return m
}

// alternative says what to use in place of a mount, or returns "" if it is supported.
func (m mountOption) alternative() string {
	switch info, err := os.Stat(m.Source); {
	case m.Type == "tmpfs":
		return ""
	case m.Type != "bind":
		return useBind
	case !slices.Contains([]string{"", "private", "rprivate"}, m.BindOptions.Propagation):
		return "leave out " + m.BindOptions.Propagation
	case err == nil && !info.IsDir() && !info.Mode().IsRegular(), path.Base(m.Source) == "docker.sock":
		return "a mount is copied, so its source cannot be a socket, a pipe or a device"
	case sandbox.IsSystemPath(path.Clean("/" + m.Target)), sandbox.IsSystemPath(path.Clean("/" + filepath.ToSlash(m.Source))):
		return "a mount is copied, so neither side can be / or be in /proc, /sys or /dev"
	}
	return ""
}

// checkMounts returns the mounts that cannot be honored.
func (b *createBody) checkMounts() (list []unsupported) {
	h := &b.HostConfig
	var targets []string
	for _, text := range h.Binds {
		m := parseBind(text)
		if targets = append(targets, path.Clean(m.Target)); m.alternative() != "" {
			list = append(list, unsupported{"Binds", text, m.alternative(), func() { h.Binds = without(h.Binds, text) }})
		}
	}
	for _, m := range h.Mounts {
		if targets = append(targets, path.Clean(m.Target)); m.alternative() != "" {
			text := "type=" + m.Type + ",source=" + m.Source + ",target=" + m.Target
			list = append(list, unsupported{"Mounts", text, m.alternative(), func() { h.Mounts = without(h.Mounts, m) }})
		}
	}
	for target := range b.Volumes { // docker-py also lists the target of each bind mount here.
		if !slices.Contains(targets, path.Clean(target)) {
			list = append(list, unsupported{"Volumes", target, useBind, func() { delete(b.Volumes, target) }})
		}
	}
	return list
}

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}

// resolveMounts returns the bind mounts, each before those inside it, and the options of each tmpfs.
func (h *hostConfig) resolveMounts() (binds []bind, tmpfs map[string]string, _ error) {
	all, targets := slices.Clone(h.Mounts), map[string]bool{}
	for _, text := range h.Binds {
		all = append(all, parseBind(text))
	}
	tmpfs = map[string]string{}
	for target, options := range h.Tmpfs {
		tmpfs[path.Clean(target)], targets[path.Clean(target)] = options, true
	}
	for _, m := range all {
		target := path.Clean(m.Target)
		switch {
		case !path.IsAbs(target):
			return nil, nil, invalid("invalid mount path: '%.200s' mount path must be absolute", m.Target)
		case targets[target]:
			return nil, nil, invalid("Duplicate mount point: %s", target)
		case m.Type == "tmpfs":
			tmpfs[target] = m.tmpfsOptions()
		default:
			b, err := m.bind(target)
			if err != nil {
				return nil, nil, err
			}
			binds = append(binds, b)
		}
		targets[target] = true
	}
	slices.SortFunc(binds, func(a, b bind) int { return strings.Compare(a.Target, b.Target) })
	return binds, tmpfs, nil
}

func (m mountOption) tmpfsOptions() string {
	options := fmt.Sprintf("mode=%04o", cmp.Or(m.TmpfsOptions.Mode, 0o1777))
	if m.TmpfsOptions.SizeBytes > 0 {
		options += ",size=" + strconv.FormatInt(m.TmpfsOptions.SizeBytes, 10)
	}
	if m.ReadOnly {
		options += ",ro"
	}
	return options
}

func (m mountOption) bind(target string) (bind, error) {
	if _, err := os.Lstat(m.Source); errors.Is(err, fs.ErrNotExist) && m.BindOptions.CreateMountpoint {
		if err := os.MkdirAll(m.Source, 0o755); err != nil { //nolint:gosec // as in Docker
			return bind{}, invalid("create the source of a bind mount: %v", err)
		}
	}
	source, err := filepath.EvalSymlinks(m.Source)
	info, statErr := os.Stat(source)
	if err != nil || statErr != nil || !filepath.IsAbs(source) {
		return bind{}, invalid(`invalid mount config for type "bind": bind source path does not exist: %.300s`, m.Source)
	}
	return bind{source, containerlink.Mount{Target: target, File: !info.IsDir(), ReadOnly: m.ReadOnly}}, nil
}

// describeMounts returns the field Mounts of an inspection.
func (d *details) describeMounts() []object {
	list := []object{}
	for _, b := range d.Binds {
		list = append(list, object{"Type": "bind", "Source": b.Source, "Destination": b.Target, "Mode": "", "RW": !b.ReadOnly, "Propagation": "rprivate"})
	}
	return list
}
