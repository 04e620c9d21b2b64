// Package leftovers finds the processes, mounts, links, cgroups and files that a cubelet has on a
// machine. Tests and benchmarks use it to detect leaks.
package leftovers

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount/mounttest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
)

// Find lists the resources on this machine that belong to the cubelet of dataDir, split into those
// of sandboxes and those of the host. Both lists must be empty once the cubelet has stopped and
// left no sandbox behind. Find ignores firewall rules and the calling process.
func Find(dataDir string) (ofSandboxes, ofHost []string, err error) {
	l := &scanner{dir: cubelet.Dir(dataDir), run: "/run/paddock-" + cubelet.Tag(dataDir), tag: cubelet.Tag(dataDir)}
	err = errors.Join(l.processes(), l.mounts(), l.loops(), l.links(), l.groups(), l.files())
	err = errors.Join(err, l.spareNetworks())
	return l.sandboxes, l.host, err
}

// spareNetworks attributes unused spare networks to the host.
func (l *scanner) spareNetworks() error {
	unused, err := network.Unused(l.tag)
	l.sandboxes = slices.DeleteFunc(l.sandboxes, func(line string) bool {
		spare := unused[line[strings.LastIndexByte(line, ' ')+1:]]
		if spare {
			l.host = append(l.host, line)
		}
		return spare
	})
	return err
}

type scanner struct {
	dir, run, tag   string
	sandboxes, host []string
}

func (l *scanner) sandbox(format string, args ...any) {
	l.sandboxes = append(l.sandboxes, fmt.Sprintf(format, args...))
}

func (l *scanner) owns(path string) bool {
	return strings.HasPrefix(path, l.dir+"/") || strings.HasPrefix(path, l.run+"/") || strings.HasPrefix(path, "/run/netns/paddock-"+l.tag+"-")
}

func (l *scanner) processes() error {
	names, err := os.ReadDir("/proc")
	for _, n := range names {
		pid, parseErr := strconv.Atoi(n.Name())
		if parseErr != nil || pid == os.Getpid() {
			continue
		}
		cmdline, err := os.ReadFile(filepath.Join("/proc", n.Name(), "cmdline"))
		if err != nil {
			continue // the process just exited
		}
		if strings.Contains(string(cmdline), l.dir+"/") || strings.Contains(string(cmdline), l.run+"/") {
			l.sandbox("process %d: %s", pid, strings.ReplaceAll(string(cmdline), "\x00", " "))
		}
	}
	return err
}

func (l *scanner) mounts() error {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	defer f.Close()
	s := bufio.NewScanner(f)
	for s.Scan() {
		fields := strings.Fields(s.Text())
		switch {
		case len(fields) < 5 || !l.owns(fields[4]):
		case filepath.Base(fields[4]) == "null-netns":
			l.host = append(l.host, "mount "+fields[4])
		default:
			l.sandbox("mount %s", fields[4])
		}
	}
	return s.Err()
}

func (l *scanner) loops() error {
	devices, err := mounttest.LoopDevices(l.dir + "/")
	l.sandboxes = append(l.sandboxes, devices...)
	return err
}

func (l *scanner) links() error {
	links, err := netlink.LinkList()
	for try := 0; try < 10 && errors.Is(err, netlink.ErrDumpInterrupted); try++ { // spare networks are created in the background
		links, err = netlink.LinkList()
	}
	for _, link := range links {
		if strings.HasPrefix(link.Attrs().Name, "pd"+l.tag+"-") {
			l.sandbox("link %s", link.Attrs().Name)
		}
	}
	names, globErr := filepath.Glob("/run/netns/paddock-" + l.tag + "-*")
	for _, n := range names {
		l.sandbox("network namespace %s", n)
	}
	return errors.Join(err, globErr)
}

func (l *scanner) groups() error {
	for _, pattern := range []string{"/sys/fs/cgroup/paddock-" + l.tag, "/sys/fs/cgroup/*/paddock-" + l.tag} {
		parents, err := filepath.Glob(pattern)
		if err != nil {
			return err
		}
		for _, p := range parents {
			l.host = append(l.host, "cgroup "+p)
			children, err := os.ReadDir(p)
			if err != nil {
				return err
			}
			for _, c := range children {
				if c.IsDir() {
					l.sandbox("cgroup %s", filepath.Join(p, c.Name()))
				}
			}
		}
	}
	return nil
}

func (l *scanner) files() error {
	for _, pattern := range []string{"sandboxes/*", "mounts/*", "microvm/backings/*", "images/*.download", "volumes/*.draft"} {
		names, err := filepath.Glob(filepath.Join(l.dir, pattern))
		if err != nil {
			return err
		}
		for _, n := range names {
			l.sandbox("file %s", n)
		}
	}
	for _, pattern := range cubelet.DriverStateGlobs() {
		names, err := filepath.Glob(filepath.Join(l.run, pattern))
		if err != nil {
			return err
		}
		for _, n := range names {
			if filepath.Base(n) != "null-netns" {
				l.sandbox("file %s", n)
			}
		}
	}
	if _, err := os.Stat(l.run); err == nil {
		l.host = append(l.host, "directory "+l.run)
	}
	return nil
}
