package guest

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	maxHostnameLen  = 64 // the kernel's limit
	maxSmallFile    = 1 << 20
	fallbackAddress = "127.0.1.1" // for a sandbox without a network
)

var hostnamePattern = regexp.MustCompile(`^\w([\w-]*\w)?(\.\w([\w-]*\w)?)*$`)

func checkHostname(name string) error {
	if len(name) > maxHostnameLen || !hostnamePattern.MatchString(name) {
		return badInput("init: '%.80s' is not a hostname of at most %d letters, digits, dots, hyphens and underscores", name, maxHostnameLen)
	}
	return nil
}

// hostname returns the last name set by /init, or else the kernel's.
func (g *Guest) hostname() string {
	if name := g.name.Load(); name != nil {
		return *name
	}
	name, _ := os.Hostname() // empty if the kernel has none
	g.name.CompareAndSwap(nil, &name)
	return name
}

// setHostname sets the kernel's hostname, if permitted, and updates /etc/hostname and /etc/hosts, which
// most programs read. After a call with final set, the kernel's hostname cannot change again, unless the
// guest was restored: it then holds only the capabilities that its sandbox was granted.
func (g *Guest) setHostname(name string, final, restored bool) error {
	g.name.Store(&name)
	if g.init { // otherwise the hostname is not the guest's to change
		if err := unix.Sethostname([]byte(name)); err != nil && !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.ENOSYS) {
			return fileError("hostname", err)
		}
	}
	if g.init && !restored {
		if err := dropSysAdmin(final); err != nil {
			return fileError("capabilities", err)
		}
	}
	etc := filepath.Join(g.root, "etc")
	file, hosts := filepath.Join(etc, "hostname"), filepath.Join(etc, "hosts")
	previous, err := readSmall(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, syscall.EFBIG) {
		return fileError(file, err)
	}
	text, err := readSmall(hosts)
	if errors.Is(err, syscall.EFBIG) {
		return nil // leave a large custom hosts file alone
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fileError(hosts, err)
	}
	// A warm sandbox keeps its address when it is claimed, and looking it up takes many system calls.
	ip := g.warmAddress
	if g.warmAddress = ""; ip == "" {
		ip = localAddress()
	}
	if !final {
		g.warmAddress = ip
	}
	if err := writeGenerated(hosts, rewriteHosts(string(text), strings.TrimSpace(string(previous)), name, ip)); err != nil {
		return err
	}
	return writeGenerated(file, []byte(name+"\n"))
}

func (g *Guest) writeResolvConf(text string) error {
	return writeGenerated(filepath.Join(g.root, "etc", "resolv.conf"), []byte(text))
}

// writeGenerated writes in place, because the runtime may have bind-mounted the file. In a read-only root,
// the runtime provides it.
func writeGenerated(file string, text []byte) error {
	if err := writeSmall(file, text); !errors.Is(err, syscall.EROFS) {
		return fileError(file, err)
	}
	return nil
}

// dropSysAdmin permanently drops CAP_SYS_ADMIN on every thread, before any user program starts. Only a
// guest that was started before its sandbox had a name holds the capability, in order to set the hostname.
// Unless final is set, it is dropped only from the bounding set.
func dropSysAdmin(final bool) error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var sets [2]unix.CapUserData
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return err
	}
	const sysAdmin = 1 << unix.CAP_SYS_ADMIN
	if (sets[0].Effective|sets[0].Permitted|sets[0].Inheritable)&sysAdmin == 0 {
		return nil
	}
	// The bounding set limits programs executed later. Capabilities are per thread.
	if has, err := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_ADMIN, 0, 0, 0); err != nil || has != 0 {
		if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, unix.CAP_SYS_ADMIN, 0); errno != 0 {
			return errno
		}
	}
	if !final {
		return nil
	}
	sets[0].Effective &^= sysAdmin
	sets[0].Permitted &^= sysAdmin
	sets[0].Inheritable &^= sysAdmin
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(&sets[0])), 0); errno != 0 {
		return errno
	}
	return nil
}

// rewriteHosts returns the hosts file with name mapped to address and the previous hostname removed.
func rewriteHosts(text, previous, name, localAddress string) []byte {
	var b strings.Builder
	for line := range strings.Lines(text) {
		content, _, _ := strings.Cut(line, "#")
		fields := strings.Fields(content)
		isOwnName := func(s string) bool { return s == name || s == previous && s != "localhost" }
		if len(fields) < 2 || !slices.ContainsFunc(fields[1:], isOwnName) {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
			continue
		}
		if rest := slices.DeleteFunc(fields[1:], isOwnName); len(rest) > 0 {
			b.WriteString(fields[0] + "\t" + strings.Join(rest, " ") + "\n")
		}
	}
	b.WriteString(localAddress + "\t" + name + "\n")
	return []byte(b.String())
}

// localAddress returns the sandbox's IPv4 address.
func localAddress() string {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return fallbackAddress
	}
	for _, a := range list {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && n.IP.To4() != nil {
			return n.IP.String()
		}
	}
	return fallbackAddress
}
