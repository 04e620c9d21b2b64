package rig

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
)

// Host is a machine with a cubelet.
type Host struct {
	ID, IP  string
	DataDir string
	Cubelet *Process

	c       *Cluster
	mac     string
	link    string    // its port of the bridge
	init    *exec.Cmd // the first process of its namespaces; nil while it is off
	power   io.Closer // the input of init
	started time.Time // of the cubelet
}

// initScript ends with its input, and the kernel then kills the host's other processes. While SIGCHLD
// is ignored, the kernel reaps orphans. A new boot ID tells the cubelet that its machine has restarted.
const initScript = `mount --make-rprivate /; mount -t proc proc /proc; mount -t tmpfs -o mode=755 tmpfs /run; ip link set lo up
cat /proc/sys/kernel/random/uuid >/run/boot_id; mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo ready; exec env --ignore-signal=CHLD cat`

func (c *Cluster) newHost(id string, i int) *Host {
	h := &Host{ID: id, IP: fmt.Sprint(c.subnet, ".", 10+i), DataDir: filepath.Join(c.Dir, id), c: c, mac: fmt.Sprintf("02:00:00:00:01:%02x", i)}
	env := []string{"PADDOCK_DATA_DIR=" + h.DataDir, "PADDOCK_NODE_ID=" + id, "PADDOCK_HOST_IP=" + h.IP, "PADDOCK_CUBELET_LISTEN=" + h.Address()}
	h.Cubelet = &Process{c: c, name: id, role: "cubelet", env: env, launch: func(cmd *exec.Cmd) (err error) {
		cmd.SysProcAttr = nil // with Pdeathsig, a child that cannot see its parent kills itself
		if cmd.Path, err = exec.LookPath("nsenter"); err != nil {
			return err
		}
		cmd.Args, h.started = append([]string{"nsenter", "--target", h.pid(), "--net", "--mount"}, cmd.Args...), time.Now()
		return h.enter("pid", cmd.Start) // nsenter would fork for this one, and hide the cubelet's PID
	}}
	c.tb.Cleanup(h.PowerOff)
	h.Boot()
	return h
}

// Address returns the address of the cubelet's gRPC API.
func (h *Host) Address() string { return h.IP + ":9999" }

func (h *Host) pid() string { return strconv.Itoa(h.init.Process.Pid) }

// enter calls f on a thread that is in one of the host's namespaces.
func (h *Host) enter(kind string, f func() error) error {
	own, err := os.Open("/proc/thread-self/ns/" + kind)
	if err != nil {
		return err
	}
	defer own.Close()
	target, err := os.Open("/proc/" + h.pid() + "/ns/" + kind)
	if err != nil {
		return err
	}
	defer target.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := unix.Setns(int(target.Fd()), 0); err != nil {
		return err
	}
	return errors.Join(f(), unix.Setns(int(own.Fd()), 0))
}

// InNetwork calls f in the host's network namespace. Sockets that f opens are on the host's side of a partition.
func (h *Host) InNetwork(f func() error) error { return h.enter("net", f) }

// Boot starts a host that is off, and its cubelet with additional settings.
func (h *Host) Boot(env ...string) {
	c := h.c
	c.tb.Helper()
	cmd := exec.Command("sh", "-ec", initScript)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	in, err := cmd.StdinPipe()
	c.Check(err)
	out, err := cmd.StdoutPipe()
	c.Check(err)
	c.Check(cmd.Start())
	h.init, h.power, h.link = cmd, in, fmt.Sprint("rig", serial.Add(1))
	_, err = bufio.NewReader(out).ReadString('\n')
	c.Check(err)
	c.run("ip", "link", "add", h.link, "up", "type", "veth", "peer", "name", "eth0", "address", h.mac, "netns", h.pid())
	c.run("nsenter", "--target", h.pid(), "--net", "sh", "-ec", `ip address add $0/24 dev eth0; ip link set eth0 up`, h.IP)
	h.Heal()
	h.Cubelet.Start(env...)
}

// Partition drops all packets between the host and the rest of the cluster.
func (h *Host) Partition() { h.c.run("ip", "link", "set", h.link, "nomaster") }

// Heal ends a partition.
func (h *Host) Heal() { h.c.run("ip", "link", "set", h.link, "master", h.c.bridge) }

// PowerOff kills all processes of the host and drops its mounts. Unlike a real loss of power, it
// keeps the writes that were not synced.
func (h *Host) PowerOff() {
	c := h.c
	c.tb.Helper()
	if h.init == nil {
		return
	}
	h.Cubelet.Kill()
	h.Partition()
	c.Check(h.power.Close())
	c.Eventually("the removal of the cgroups of "+h.ID, h.removeCgroups)
	c.Check(h.init.Wait())
	h.init = nil
}

func (h *Host) removeCgroups() error {
	var groups []string
	for _, parent := range []string{"/sys/fs/cgroup/", "/sys/fs/cgroup/*/"} {
		roots, _ := filepath.Glob(parent + "paddock-" + networktest.Tag(h.DataDir)) // the pattern is valid
		for _, root := range roots {
			_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error { // the removal reports what this misses
				if err == nil && d.IsDir() {
					groups = append(groups, path)
				}
				return err
			})
		}
	}
	var errs []error
	for _, group := range slices.Backward(groups) {
		_ = os.WriteFile(filepath.Join(group, "freezer.state"), []byte("THAWED"), 0) // only on v1, where a frozen process cannot die
		if err := os.Remove(group); !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Wipe powers the host off and erases its disk.
func (h *Host) Wipe() {
	h.c.tb.Helper()
	h.PowerOff()
	h.c.Check(os.RemoveAll(h.DataDir))
}

// ForgetStart lets Await accept an earlier registration, which a restored database has.
func (h *Host) ForgetStart() { h.started = time.Time{} }

// Await waits until the master shows that health for the latest cubelet of the host.
func (h *Host) Await(health string) {
	h.c.tb.Helper()
	h.c.Eventually(h.ID+" to be "+health, func() error {
		shown, err := h.c.API.GetHost(h.c.tb.Context(), h.ID)
		if err != nil {
			return err
		}
		registered, err := time.Parse(time.RFC3339, shown.RegisteredAt)
		if err == nil && (shown.Health != health || registered.Before(h.started)) {
			err = fmt.Errorf("it is %s (%s), and registered at %s", shown.Health, shown.Reason, shown.RegisteredAt)
		}
		return err
	})
}
