package admincmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	installMicroVM = "install the package paddock-microvm (in a clone: scripts/setup.sh microvm)"
	enableKVM      = "enable KVM, and let a group other than root's read and write /dev/kvm"
)

// checkMicroVM checks the driver's files, QEMU's version and the accelerator.
func checkMicroVM(ctx context.Context, c config.MicroVM) []finding {
	remedy := installMicroVM + "; see cubelet.microvm"
	if err := microvm.Installed(c); err != nil {
		return []finding{findingFromError("driver microvm", err, "", remedy)}
	}
	h, err := microvm.Inspect(ctx, c)
	if err != nil {
		if c.Accel != "tcg" {
			remedy = enableKVM + "; if QEMU itself fails, " + remedy
		}
		return []finding{findingFromError("driver microvm", err, "", remedy)}
	}
	return describeMicroVM(c, h)
}

func describeMicroVM(c config.MicroVM, h microvm.Host) []finding {
	list := []finding{newFinding("driver microvm", true, fmt.Sprintf("%s, QEMU %s, %s", c.QEMU, h.Version, c.KernelDir), "")}
	if !h.Complete {
		list = append(list, finding{
			Check:  "microvm features",
			Detail: fmt.Sprintf("QEMU %s lacks the machine type %s, so these are unavailable: pause, snapshot, clone, rollback, commit, autosave, volumes, warm pools and booted templates", h.Version, microvm.MachineType),
			Remedy: installMicroVM + ", or set cubelet.microvm.qemu to a QEMU 10 or newer that has it",
		})
	}
	const check, emulated = "microvm accelerator", "microVMs use emulation, which is slow and not a security boundary: "
	if h.Accel == "kvm" {
		return append(list, newFinding(check, true, "KVM", ""))
	}
	return append(list, finding{Check: check, Detail: emulated + "cubelet.microvm.accel is tcg", Remedy: "set cubelet.microvm.accel to kvm, or use runsc"})
}

// recommendDriver never fails the doctor. noKVM is the result of offersKVM.
func recommendDriver(c config.Cubelet, noKVM error) finding {
	driver, why := host.DriverMicroVM, "this machine has KVM, so each sandbox can have a Linux kernel of its own"
	remedy := installMicroVM + ", and add microvm to cubelet.drivers"
	if noKVM != nil {
		driver, why, remedy = host.DriverRunsc, "microVMs cannot use KVM here: "+noKVM.Error(), "add runsc to cubelet.drivers"
	}
	f := newFinding("recommended driver", slices.Contains(c.Drivers, driver), fmt.Sprintf("%s: %s; the default is %s", driver, why, c.DefaultDriver), remedy)
	f.Needed = false
	return f
}

// offersKVM returns why an unprivileged QEMU could not use KVM. It works before QEMU is installed.
func offersKVM() error {
	if runtime.GOARCH != "amd64" {
		return errors.New("they need an x86-64 machine")
	}
	// The device file can exist without a driver behind it.
	if _, err := os.Stat("/sys/class/misc/kvm"); err != nil {
		return errors.New("the kernel has no KVM device")
	}
	var device unix.Stat_t
	if err := unix.Stat("/dev/kvm", &device); err != nil {
		return fmt.Errorf("/dev/kvm: %w", err)
	}
	if !openToQEMU(device.Mode, device.Gid) {
		return errors.New("no group other than root's can read and write /dev/kvm")
	}
	return nil
}

// openToQEMU reports whether QEMU can open a device. It joins the device's group, unless that is root's.
func openToQEMU(mode, group uint32) bool {
	if group == 0 {
		return mode&0o006 == 0o006
	}
	return mode&0o060 == 0o060
}
