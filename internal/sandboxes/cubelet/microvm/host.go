package microvm

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// completeMajor is the first version of QEMU with which the driver saves machines. In 7.2, a clone can
// damage the memory that it shares.
const completeMajor = 10

// Host describes the QEMU of this machine.
type Host struct {
	Version  string
	Complete bool   // it can save and restore machines
	Accel    string // kvm or tcg
	NoKVM    error  // why the setting auto chose tcg
	cpu      []string
}

// runtime names the virtual hardware and the format of a memory image. It is empty if there can be none.
func (h Host) runtime() string {
	if !h.Complete {
		return ""
	}
	return host.MicroVMRuntimePrefix + "1-" + h.Accel
}

// Versions implements runtime.Portable.
func (d *Driver) Versions() []string { return strings.Fields(d.Host.runtime()) }

// CPUFeatures implements runtime.Portable.
func (d *Driver) CPUFeatures() []string { return d.Host.cpu }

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
	h, noKVM := inspect(ctx, cfg.QEMU, "kvm")
	if noKVM == nil {
		return h, nil
	}
	if cfg.Accel == "kvm" {
		return h, &fault.Error{
			Code: fault.BadConfig, Message: "cubelet.microvm.accel is kvm", Cause: noKVM,
			Remedy: "let a group other than root's write /dev/kvm; `paddock doctor` checks that",
		}
	}
	h, err := inspect(ctx, cfg.QEMU, "tcg")
	h.NoKVM = noKVM
	return h, err
}

func inspect(ctx context.Context, qemu, accel string) (Host, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	h := Host{Accel: accel}
	var out, errs bytes.Buffer
	run := func(command []string) error {
		c := child.Command(ctx, command[0], slices.Concat(command[1:], h.boardArgs(0), []string{"-m", "16", "-qmp", "stdio"})...)
		c.Stdout, c.Stderr, c.Env = &out, &errs, qemuEnv()
		in, err := c.StdinPipe() // stays open, because QEMU drops its queued commands at the end of the input
		if err == nil {
			_, err = io.WriteString(in, `{"execute":"qmp_capabilities"} {"execute":"query-version"}
				{"execute":"query-cpu-model-expansion","arguments":{"type":"static","model":{"name":"max"}}} {"execute":"quit"}`+"\n")
		}
		if err != nil {
			return err
		}
		return c.Run()
	}
	var err error
	if os.Geteuid() == 0 {
		err = confined(qemu, accel, firstUID, run)
	} else {
		err = run([]string{qemu})
	}
	if err != nil {
		return h, fmt.Errorf("QEMU does not start with accelerator %s: %w: %s", accel, err, fault.ClipEnd(strings.Join(strings.Fields(errs.String()), " "), 300))
	}
	var all struct { // the replies, merged
		Return struct {
			QEMU  struct{ Major, Minor, Micro int }
			Model struct{ Props map[string]any }
		}
	}
	for replies := json.NewDecoder(&out); replies.More(); {
		if err := replies.Decode(&all); err != nil {
			return h, fmt.Errorf("the output of %s: %w", qemu, err)
		}
	}
	v := all.Return.QEMU
	if v.Major == 0 {
		return h, fmt.Errorf("%s does not report a version of QEMU", qemu)
	}
	h.Version, h.Complete = fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Micro), v.Major >= completeMajor
	for name, value := range all.Return.Model.Props {
		if name == "vendor" {
			h.cpu = append(h.cpu, fmt.Sprint(accel, ":", value))
		} else if value == true && !slices.ContainsFunc(hiddenFeatures, func(hidden string) bool { return strings.HasPrefix(name, hidden) }) {
			h.cpu = append(h.cpu, accel+":"+name)
		}
	}
	slices.Sort(h.cpu)
	return h, nil
}
