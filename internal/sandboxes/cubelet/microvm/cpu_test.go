package microvm_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/tier"
)

// wrapQEMU returns settings whose QEMU is a Bash script, in which $qemu is the real one.
func wrapQEMU(t *testing.T, script string) config.MicroVM {
	cfg, dir := runtimetest.MicroVM(t), filepath.Join(t.TempDir(), "qemu")
	check(t, os.Mkdir(dir, 0o755))
	qemu := cfg.QEMU
	if _, err := os.Stat(filepath.Join(filepath.Dir(qemu), "firmware")); err == nil { // QEMU's user may not reach the checkout
		check(t, exec.CommandContext(t.Context(), "cp", "-aT", filepath.Dir(qemu), dir).Run())
		qemu = "${0%/*}/" + filepath.Base(qemu)
	}
	cfg.QEMU, cfg.BootedTemplates = filepath.Join(dir, "wrapper"), 0
	check(t, os.WriteFile(cfg.QEMU, []byte("#!/bin/bash\nqemu="+qemu+"\n"+script+"\n"), 0o755))
	return cfg
}

func TestProbeUsesTheMachineTypeOfSandboxes(t *testing.T) {
	const refuse = `[[ $* != *pc-q35-10.0* ]] || { echo unusable type >&2; exit 1; }; "$qemu" "$@"`
	if _, err := microvm.Inspect(testContext(t), wrapQEMU(t, refuse)); err == nil || !strings.Contains(err.Error(), "unusable type") {
		t.Errorf("a QEMU that cannot start the type: %v", err)
	}
	h, err := microvm.Inspect(testContext(t), wrapQEMU(t, refuse+" | sed s/pc-q35-/pc-q35-rhel/g"))
	if err != nil || h.Complete {
		t.Errorf("a QEMU with Red Hat's types: complete %t, %v; want one that only boots machines", h.Complete, err)
	}
}

// The machine boots on an older CPU, moves to a newer one, and returns.
func TestSavedMachineKeepsItsCPU(t *testing.T) {
	tier.Slice(t)
	const older = "model-id=Older,family=16,model=9,stepping=7,phys-bits=39,avx2=off,"
	withCPU := func(properties string) config.MicroVM {
		return wrapQEMU(t, `exec "$qemu" "${@/#max,/max,`+properties+`}"`)
	}
	w := newHarness(t, withCPU(older))
	on := func(properties string) *microvm.Driver {
		d := w.Driver.(*microvm.Driver)
		check(t, d.ReplaceQEMU(testContext(t), withCPU(properties)))
		return d
	}
	options := runtimetest.Options{Args: []string{runtimetest.ProbePath, "sleep", "3600"}}
	var image string
	for _, host := range []string{older, "pmu=on,", older} {
		d, s := on(host), w.New(t, options)
		start := func() (runtime.Process, error) {
			if image == "" {
				return d.Start(testContext(t), s)
			}
			return d.Restore(testContext(t), s, image)
		}
		_, err := start()
		check(t, err)
		for name, want := range map[string]string{"model-id": "Older", "family": "16", "model": "9", "stepping": "7", "phys-bits": "39", "avx2": "false", "avx": "true", "pmu": "false"} {
			if got, err := d.CPUProperty(testContext(t), s.ID, name); err != nil || fmt.Sprint(got) != want {
				t.Errorf("on a host with %s: %s is %v, %v; want %s", host, name, got, err, want)
			}
		}
		image = t.TempDir()
		check(t, d.Checkpoint(testContext(t), s.ID, image, false))
		check(t, d.Seal(testContext(t), image))
		check(t, d.Delete(testContext(t), s.ID))
	}
	for properties, fits := range map[string]bool{"phys-bits=38,": false, "phys-bits=40,": true} {
		d := on(properties)
		offer := host.Restore{Runtimes: d.Versions(), CPUFeatures: d.CPUFeatures()}
		if why := offer.Lacks(d.Needs(image)); (why == "") != fits {
			t.Errorf("placement on a host with %s: %q", properties, why)
		}
	}
	_, err := on("phys-bits=38,").Restore(testContext(t), w.New(t, options), image)
	if !errors.Is(err, fault.MemoryIncompatible) || !regexp.MustCompile("38 bits.* 39").MatchString(err.Error()) {
		t.Errorf("on a host with narrower addresses: %v", err)
	}
}
