// Package gpu finds a host's NVIDIA cards, and the files of their driver that a sandbox needs.
//
// Both come from the specification in the Container Device Interface (CDI) that `nvidia-ctk cdi generate` writes. Its
// hooks are not run, because they would write to a root file system that sandboxes share.
package gpu

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"golang.org/x/sys/unix"
	cdi "tags.cncf.io/container-device-interface/specs-go"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	cdiKind = "nvidia.com/gpu"
	// Off is the value of cubelet.gpu_spec with which a host offers no cards.
	Off = "none"
	// queryTimeout is long, because nvidia-smi first initializes each card that nothing uses.
	queryTimeout = 2 * time.Minute
)

// defaultSpecs are the files that NVIDIA's tools write. As in CDI, the generated one comes first.
var defaultSpecs = []string{"/var/run/cdi/nvidia.yaml", "/var/run/cdi/nvidia.json", "/etc/cdi/nvidia.yaml", "/etc/cdi/nvidia.json"}

// Inventory is what a host offers. The zero value has no cards.
type Inventory struct {
	host.GPU
	Cards   []Card
	Skipped []string // says of each other card why it is not offered

	common []runtime.Device
	edits  cdi.ContainerEdits
}

// Card is one whole GPU.
type Card struct {
	UUID    string
	devices []runtime.Device
}

// Discover reads the specification at specPath, or for "" the default one if there is any, and asks the nvidia-smi
// that it names about the cards.
func Discover(ctx context.Context, specPath string) (Inventory, error) {
	if specPath == "" {
		at := slices.IndexFunc(defaultSpecs, func(name string) bool { return unix.Access(name, unix.F_OK) == nil })
		if at < 0 {
			return Inventory{}, nil
		}
		specPath = defaultSpecs[at]
	}
	if specPath == Off {
		return Inventory{}, nil
	}
	inv, err := discover(ctx, specPath)
	if err != nil {
		return Inventory{}, fmt.Errorf("%s: %w", specPath, err)
	}
	return inv, nil
}

func discover(ctx context.Context, specPath string) (inv Inventory, _ error) {
	text, err := os.ReadFile(specPath)
	if err != nil {
		return inv, errors.Unwrap(err) // The caller adds the path.
	}
	var spec cdi.Spec
	if err := yaml.Unmarshal(text, &spec); err != nil {
		return inv, errors.New(yaml.FormatError(err, false, false))
	}
	if spec.Kind != cdiKind {
		return inv, fmt.Errorf("it describes %.64q, but Paddock supports only %s", spec.Kind, cdiKind)
	}
	inv.edits = spec.ContainerEdits
	rows, err := query(ctx, spec.ContainerEdits.Mounts)
	if err != nil {
		return inv, err
	}
	// This follows the query, because nvidia-smi creates device nodes that are missing after a boot.
	if inv.common, err = devicesOf(spec.ContainerEdits); err != nil {
		return inv, err
	}
	for _, r := range rows {
		if why := inv.add(r, spec.Devices); why != nil {
			inv.Skipped = append(inv.Skipped, fmt.Sprintf("card %s (%s): %v", r.index, r.Model, why))
		}
	}
	return inv, nil
}

// add offers the card of r, or returns why it cannot.
func (inv *Inventory) add(r row, described []cdi.Device) error {
	named := func(name string) int {
		return slices.IndexFunc(described, func(d cdi.Device) bool { return d.Name == name })
	}
	at := named(r.uuid)
	if at < 0 {
		at = named(r.index)
	}
	switch {
	case r.partitioned:
		return errors.New("MIG is enabled, and Paddock assigns only whole cards")
	case at < 0:
		return errors.New("the specification does not list it")
	case len(inv.Cards) > 0 && r.GPU != inv.GPU:
		return errors.New("a host offers only cards of one model")
	}
	devices, err := devicesOf(described[at].ContainerEdits)
	if err != nil {
		return err
	}
	inv.GPU = r.GPU
	inv.Cards = append(inv.Cards, Card{r.uuid, devices})
	return nil
}

// row is what nvidia-smi says about one card.
type row struct {
	host.GPU
	index, uuid string
	partitioned bool
}

func query(ctx context.Context, mounts []*cdi.Mount) (rows []row, _ error) {
	at := slices.IndexFunc(mounts, func(m *cdi.Mount) bool { return m != nil && path.Base(m.HostPath) == "nvidia-smi" })
	if at < 0 {
		return nil, errors.New("it does not list nvidia-smi")
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c := child.Command(ctx, mounts[at].HostPath, "--query-gpu=index,uuid,name,driver_version,mig.mode.current", "--format=csv,noheader")
	out, err := c.Output()
	if err != nil {
		return nil, fmt.Errorf("nvidia-smi: %w: %.300s", err, strings.TrimSpace(string(out))) // It prints its errors there.
	}
	reader := csv.NewReader(strings.NewReader(string(out)))
	reader.TrimLeadingSpace = true
	reader.FieldsPerRecord = 5
	lines, err := reader.ReadAll()
	if err != nil {
		return nil, fmt.Errorf("the output of nvidia-smi: %w", err)
	}
	for _, f := range lines {
		rows = append(rows, row{index: f[0], uuid: f[1], GPU: host.GPU{Model: f[2], Driver: f[3]}, partitioned: f[4] == "Enabled"})
	}
	return rows, nil
}

// devicesOf returns the device nodes of edits that computing needs. Those for displays are left out.
func devicesOf(edits cdi.ContainerEdits) (devices []runtime.Device, _ error) {
	for _, n := range edits.DeviceNodes {
		if n == nil || !strings.HasPrefix(path.Clean(n.Path), "/dev/nvidia") || n.Path == "/dev/nvidia-modeset" {
			continue
		}
		var st unix.Stat_t
		if err := unix.Stat(cmp.Or(n.HostPath, n.Path), &st); err != nil {
			return nil, fmt.Errorf("%s: %w", cmp.Or(n.HostPath, n.Path), err)
		}
		if st.Mode&unix.S_IFMT != unix.S_IFCHR {
			return nil, fmt.Errorf("%s is not a character device", cmp.Or(n.HostPath, n.Path))
		}
		d := runtime.Device{Path: n.Path, OnHost: st.Rdev, Declared: st.Rdev}
		if n.Major != 0 {
			d.Declared = unix.Mkdev(uint32(n.Major), uint32(n.Minor))
		}
		devices = append(devices, d)
	}
	return devices, nil
}

// Choose returns n cards that are not taken, or fewer if there are not enough. It takes the preferred ones first.
func (inv *Inventory) Choose(n int64, preferred []string, taken map[string]bool) (uuids []string) {
	for _, wanted := range []bool{true, false} {
		for _, c := range inv.Cards {
			if int64(len(uuids)) < n && !taken[c.UUID] && slices.Contains(preferred, c.UUID) == wanted {
				uuids = append(uuids, c.UUID)
			}
		}
	}
	return uuids
}

// Devices returns the device nodes of a sandbox with these cards.
func (inv *Inventory) Devices(uuids []string) []runtime.Device {
	devices := slices.Clone(inv.common)
	for _, c := range inv.Cards {
		if slices.Contains(uuids, c.UUID) {
			devices = append(devices, c.devices...)
		}
	}
	return devices
}

// VersionFile exists while NVIDIA's kernel module is loaded.
const VersionFile = "/proc/driver/nvidia/version"

// CheckLoaded returns an error if the kernel no longer has the driver that Discover found. Both the copied files and
// gVisor's view of the driver's calls fit only that version.
func (inv *Inventory) CheckLoaded() error {
	text, err := os.ReadFile(VersionFile)
	if err == nil && !slices.Contains(strings.Fields(string(text)), inv.Driver) {
		return fmt.Errorf("NVIDIA's driver is no longer version %s", inv.Driver)
	}
	return err
}
