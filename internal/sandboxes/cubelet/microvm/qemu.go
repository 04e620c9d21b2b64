package microvm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vmimage"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

const (
	// A panic or reboot ends QEMU. The timer check fails on a busy host. Huge pages would make a clone copy
	// far more than it writes.
	kernelArgs = "console=ttyS0 quiet panic=-1 reboot=t no_timer_check nowatchdog cryptomgr.notests transparent_hugepage=madvise swiotlb=noforce"
	// Emulation is no security boundary, so it goes without costly hardening. Its other clocks are slow to read.
	emulatedKernelArgs = " mitigations=off init_on_alloc=0 tsc=reliable"
)

// boardArgs describes a stopped machine without devices. The board is q35: QEMU's "microvm" board has no
// versions, so its saved state need not load after an upgrade.
func (h Host) boardArgs(memBytes int64, cpu processor) []string {
	board, accel := "q35", h.Accel
	if h.Complete {
		board = MachineType
	}
	if accel == "tcg" {
		accel += fmt.Sprint(",tb-size=", h.translationBytes(memBytes)>>20)
	}
	return []string{
		"-S", "-nodefaults", "-no-user-config", "-display", "none", "-no-reboot",
		"-sandbox", "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny",
		"-machine", board + ",sata=off,smbus=off,smm=off,vmport=off,i8042=off,mem-merge=off,dump-guest-core=off",
		"-accel", accel, "-cpu", h.cpuOption(cpu),
	}
}

// commandLine collects QEMU's arguments, and the files that it inherits because it may not open them.
type commandLine struct {
	args          []string
	files, opened []*os.File
	err           error
}

func (c *commandLine) add(option, format string, values ...any) {
	c.args = append(c.args, option, fmt.Sprintf(format, values...))
}

// pass returns the descriptor that f has in QEMU.
func (c *commandLine) pass(f *os.File) int {
	c.files = append(c.files, f)
	return 2 + len(c.files)
}

// own takes the results of opening a file, which close then closes.
func (c *commandLine) own(f *os.File, err error) *os.File {
	c.opened, c.err = append(c.opened, f), errors.Join(c.err, err)
	return f
}

func (c *commandLine) close() {
	for _, f := range c.opened {
		_ = f.Close() // it may be nil or closed; nothing is buffered
	}
}

// set returns the name under which QEMU can use f with the access mode that it has.
func (c *commandLine) set(f *os.File) string {
	fd := c.pass(f)
	c.add("-add-fd", "fd=%d,set=%[1]d", fd)
	return fmt.Sprint("/dev/fdset/", fd)
}

// path returns the name under which QEMU can open f again, if every user may read it.
func (c *commandLine) path(f *os.File) string { return fmt.Sprint("/proc/self/fd/", c.pass(f)) }

// addDisks adds the template, the writable disk and the volumes, with placeholders for those that are absent.
// A write that the host has no room for stops the machine, because its kernel would discard the data.
// No disk has cache.direct: a guest can change a page during its write, and Btrfs may then store a wrong checksum.
func (c *commandLine) addDisks(r record, volumes []runtime.Disk, throwaway bool) {
	c.add("-blockdev", "file,node-name=template,filename=%s,locking=off,read-only=on", c.set(c.own(os.Open(r.Template))))
	c.add("-device", "virtio-blk-pci,drive=template,addr=1,num-queues=1")
	noFlush := ""
	if throwaway {
		noFlush = ",cache.no-flush=on"
	}
	c.add("-blockdev", "file,node-name=disk,filename=%s,locking=off,discard=unmap%s", c.set(c.own(os.OpenFile(r.Disk, os.O_RDWR, 0))), noFlush)
	writable := "disk"
	if r.Backing != "" {
		writable = "overlay"
		c.add("-blockdev", "file,node-name=backing,filename=%s,locking=off,read-only=on", c.set(c.own(os.Open(r.Backing))))
		c.add("-blockdev", "qcow2,node-name=overlay,file=disk,backing=backing,discard=unmap")
	}
	c.add("-device", "virtio-blk-pci,drive=%s,addr=2,num-queues=1,werror=enospc", writable)
	for n := range r.Shape.Volumes {
		access := ""
		if n >= r.Shape.Volumes-r.Shape.ReadOnly {
			access = ",read-only=on"
		}
		if n < len(volumes) {
			c.add("-blockdev", "file,node-name=volume%d,filename=%s,locking=off%s", n, c.set(volumes[n].File), access)
		} else {
			c.add("-blockdev", "null-co,node-name=volume%d,size=1048576,read-zeroes=on%s", n, access)
		}
		c.add("-device", "virtio-blk-pci,drive=volume%d,addr=%x,num-queues=1,werror=enospc,discard=off", n, vminit.FirstVolumeSlot+n)
	}
}

// addNetwork turns off the offloads that depend on the host's kernel, so that a machine can move.
func (c *commandLine) addNetwork(m *machine, tap *os.File) {
	c.add("-netdev", "tap,id=net,fd=%d", c.pass(tap))
	offloads := "guest_ufo=off,host_ufo=off"
	if m.driver.Host.Complete {
		offloads += ",guest_uso4=off,guest_uso6=off,host_uso=off"
	}
	c.add("-device", "virtio-net-pci,netdev=net,addr=3,romfile=,%s", offloads)
}

// addPorts adds the serial ports and the monitor.
func (c *commandLine) addPorts(m *machine, log *os.File) {
	output := c.set(log)
	c.add("-chardev", "file,id=console,path=%s,append=on", output)
	c.add("-serial", "chardev:console")
	c.add("-device", "virtio-serial-pci,addr=4,max_ports=3")
	c.add("-chardev", "file,id=output,path=%s,append=on", output)
	c.add("-device", "virtserialport,chardev=output,name=%s", vminit.OutputPort)
	c.add("-chardev", "socket,id=control,fd=%d,server=on,wait=off", c.pass(c.own(listen(m.path(controlSocket)))))
	c.add("-device", "virtserialport,chardev=control,name=%s", vminit.ControlPort)
	c.add("-chardev", "socket,id=monitor,fd=%d,server=on,wait=off", c.pass(c.own(listen(m.path(monitorSocket)))))
	c.add("-qmp", "chardev:monitor")
}

// addMemory adds memory that is empty, or else a private mapping of an image that QEMU cannot write.
func (c *commandLine) addMemory(size int64, shared *image) {
	c.add("-m", "%d", size>>20)
	c.add("-machine", "memory-backend=%s", vmimage.RAMName)
	if shared == nil {
		c.add("-object", "memory-backend-ram,id=%s,size=%d", vmimage.RAMName, size)
		return
	}
	memory := c.own(os.Open(shared.path(memoryFile)))
	c.err = cmp.Or(c.err, memory.Chmod(0o444)) // only root can enter its directory
	c.add("-object", "memory-backend-file,id=%s,size=%d,mem-path=%s,offset=%d,share=off,readonly=on,rom=off", vmimage.RAMName, size, c.path(memory), shared.PagesOffset)
}

// launch starts QEMU inside the sandbox's cgroup, detached from this process. The machine continues from
// an image or, if that is nil, boots.
func (st *start) launch(ctx context.Context, from *image, volumes []runtime.Disk) error {
	d, c := st.driver, &commandLine{args: st.driver.Host.boardArgs(st.sandbox.MemBytes, st.record.processor)}
	defer c.close()
	log := c.own(openLog(st.sandbox.Log))
	c.add("-name", "%s", st.dir) // leak detection looks for this path
	c.add("-smp", "%d", st.record.Shape.CPUs)
	c.addDisks(st.record, volumes, st.sandbox.Throwaway)
	if !st.salvage {
		c.addNetwork(st.machine, st.tap)
	}
	c.addPorts(st.machine, log)
	var shared *image
	var state string
	switch {
	case from == nil:
		c.add("-kernel", "%s", c.path(c.own(os.Open(kernel(d.cfg)))))
		c.add("-initrd", "%s", c.path(c.own(d.initramfs(st.sandbox.Guest))))
		args := kernelArgs
		if d.Host.Accel == "tcg" {
			args += emulatedKernelArgs + clockArg()
		}
		if st.salvage {
			args += " -- " + vminit.SalvageArg
		}
		c.add("-append", "%s", args)
	case st.sandbox.Share && from.worthMapping():
		shared, state = from, c.set(c.own(os.Open(from.path(devicesFile))))
		st.record.SharedMemory = vmimage.Allocated(from.path(memoryFile))
	default:
		state = c.set(c.own(os.Open(from.path(memoryFile))))
	}
	if c.addMemory(st.record.Shape.RAMBytes, shared); from != nil {
		c.add("-incoming", "defer")
	}
	if c.err != nil {
		return c.err
	}
	return st.withMonitor(ctx, func(q *monitor) error {
		err := confined(d.cfg.QEMU, d.Host.Accel, uidOf(st.network.IP), func(command []string) error {
			if err := st.spawn(ctx, append(command, c.args...), c.files, log); err != nil {
				return err
			}
			c.close() // so that QEMU's exit closes its sockets
			if err := q.greet(); err != nil {
				return err
			}
			return emptyRoot()
		})
		if err == nil && from != nil {
			err = q.migrate(ctx, "migrate-incoming", state)
		}
		if err != nil {
			return err
		}
		return q.execute("cont", nil, nil)
	})
}

func (st *start) spawn(ctx context.Context, command []string, files []*os.File, log *os.File) error {
	ctx = context.WithoutCancel(ctx)
	c := st.sandbox.Join(ctx, command[0], command[1:]...)
	c.Stdout, c.Stderr, c.ExtraFiles, c.Env = log, log, files, qemuEnv()
	// An empty network namespace leaves QEMU no way out but the tap device.
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWIPC}
	if err := c.Start(); err != nil {
		return fmt.Errorf("QEMU: %w", err)
	}
	qemu, ok := runtime.Find(c.Process.Pid)
	if !ok {
		return fmt.Errorf("QEMU exited immediately: %w", c.Wait())
	}
	go func() { // reaps QEMU, at the latest after Delete
		_ = qemu.Wait(ctx) // keeps c.Wait from blocking a thread
		_ = c.Wait()       // Status reports the exit
	}()
	st.process = qemu
	if err := writeJSON(st.path(processFile), qemu); err != nil {
		return errors.Join(err, qemu.Kill()) // Delete would not find it
	}
	return nil
}

// listen returns a listening socket, to which we can connect before QEMU is up.
func listen(path string) (*os.File, error) {
	_ = os.Remove(path) // that of a machine that only booted a template
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	f, err := l.File()
	return f, errors.Join(err, l.Close())
}
