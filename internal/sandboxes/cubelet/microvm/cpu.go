package microvm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// hiddenFeatures are nested virtualization, which would expose more of the host's kernel, and five-level paging.
var hiddenFeatures = []string{"vmx", "svm", "la57"}

// processor is a machine's CPU. A kernel examines it only at the boot, so it must be the same after a restore.
type processor struct {
	// Features has the vendor and the features, each prefixed with the accelerator.
	Features []string `json:"cpu_features"`
	// Model is nil for a machine that 0.3.0 saved. Such a machine gets the CPU of each host that it runs on, with
	// the performance counters, whose registers are part of its state.
	Model *cpuModel `json:"cpu_model,omitempty"`
}

// cpuModel has QEMU's names for its fields.
type cpuModel struct {
	Name        string `json:"model-id"`
	Family      int    `json:"family"`
	Model       int    `json:"model"`
	Stepping    int    `json:"stepping"`
	Level       uint32 `json:"min-level"`
	XLevel      uint32 `json:"min-xlevel"`
	AddressBits int    `json:"phys-bits"`
}

// cpuFeatures lists the vendor and the visible features among the properties of a CPU.
func cpuFeatures(accel string, properties map[string]any) (list []string) {
	for name, value := range properties {
		if name == "vendor" {
			list = append(list, fmt.Sprint(accel, ":", value))
		} else if value == true && !slices.ContainsFunc(hiddenFeatures, func(hidden string) bool { return strings.HasPrefix(name, hidden) }) {
			list = append(list, accel+":"+name)
		}
	}
	slices.Sort(list)
	return list
}

// placementFeatures returns Features and a name for each address width up to that of p, so that the master
// can compare hosts as checkAddresses does. Hosts of 0.3.0, which ignore Model, offer none of those names.
func (p processor) placementFeatures() []string {
	list := slices.Clone(p.Features)
	for bits := 32; p.Model != nil && bits <= min(p.Model.AddressBits, 64); bits++ {
		list = append(list, fmt.Sprint("address-bits:", bits))
	}
	return list
}

// cpuOption returns the value of -cpu that presents p on this host.
func (h Host) cpuOption(p processor) string {
	option, off := "max", slices.Clone(hiddenFeatures)
	if h.Accel == "tcg" {
		off = append(off, "erms", "fsrm") // emulated, these string instructions move one byte at a time
	}
	if m := p.Model; m != nil {
		// The option has no way to quote a comma.
		option += fmt.Sprintf(",model-id=%s,family=%d,model=%d,stepping=%d,level=%d,xlevel=%d,phys-bits=%d",
			strings.ReplaceAll(m.Name, ",", " "), m.Family, m.Model, m.Stepping, m.Level, m.XLevel, m.AddressBits)
		off = append(off, "host-phys-bits", "pmu")
		for _, feature := range h.cpu.Features {
			if !slices.Contains(p.Features, feature) {
				off = append(off, strings.TrimPrefix(feature, h.Accel+":"))
			}
		}
	}
	return option + "," + strings.Join(off, "=off,") + "=off"
}

// checkAddresses fails if p has physical addresses that the host's CPU cannot provide. QEMU would only warn.
func (p processor) checkAddresses(host processor) error {
	if p.Model == nil || p.Model.AddressBits <= host.Model.AddressBits {
		return nil
	}
	return fault.New(fault.MemoryIncompatible, "this host cannot restore the memory: its CPU has %d bits of physical addresses, and the memory needs %d",
		host.Model.AddressBits, p.Model.AddressBits)
}
