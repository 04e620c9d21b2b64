package microvm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// MachineType is the virtual hardware of machines that can be saved. QEMU has it since version 10, except in
// Red Hat's builds. In 7.2, a clone can damage the memory that it shares.
const MachineType = "pc-q35-10.0"

// Host describes the QEMU of this machine.
type Host struct {
	Version  string
	Complete bool   // it can save and restore machines
	Accel    string // kvm or tcg
	cpu      processor
}

// runtime names the virtual hardware and the format of a memory image. It is empty if there can be none.
func (h Host) runtime() string {
	if !h.Complete {
		return ""
	}
	return host.MicroVMRuntimePrefix + "1-" + h.Accel
}

// Versions implements runtime.Driver.
func (d *Driver) Versions() []string { return strings.Fields(d.Host.runtime()) }

// CPUFeatures implements runtime.Driver.
func (d *Driver) CPUFeatures() []string { return d.Host.cpu.placementFeatures() }

// Installed returns an error that names the first program or file that is missing.
func Installed(cfg config.MicroVM) error {
	for _, program := range []string{cfg.QEMU, cfg.Init, "setpriv", "mke2fs"} {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	if _, err := os.Stat(kernel(cfg)); err != nil {
		return fmt.Errorf("%w: run `scripts/setup.sh microvm` to download a kernel, or correct cubelet.microvm.kernel_dir", err)
	}
	_, err := os.Stat("/dev/net/tun")
	return err
}

func kernel(cfg config.MicroVM) string { return filepath.Join(cfg.KernelDir, "vmlinuz") }

// Inspect runs QEMU as a sandbox would, to learn what it can do.
func Inspect(ctx context.Context, cfg config.MicroVM) (Host, error) {
	if err := Installed(cfg); err != nil {
		return Host{}, err
	}
	if cfg.Accel == "tcg" {
		return inspect(ctx, cfg.QEMU, "tcg")
	}
	h, err := inspect(ctx, cfg.QEMU, "kvm")
	if err != nil {
		return h, &fault.Error{
			Code: fault.BadConfig, Message: "the driver microvm needs KVM", Cause: err,
			Remedy: "let a group other than root's write /dev/kvm, which `paddock doctor` checks; for trusted code, cubelet.microvm.accel: tcg emulates instead",
		}
	}
	return h, nil
}
