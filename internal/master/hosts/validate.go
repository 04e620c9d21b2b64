package hosts

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

const (
	// maxAmount exceeds any machine, and keeps sums far from overflow.
	maxAmount       = 1 << 56
	maxNameLength   = 128
	maxCapabilities = 64
	maxDrivers      = 16
	// maxStatusBytes limits a heartbeat. It has room for host.MaxArtifacts, and for the secrets of 25,000 running
	// sandboxes.
	maxStatusBytes = 4 << 20
)

// checkRegistration rejects a registration that the scheduler could not use.
func checkRegistration(r roleapi.HostRegisterRequest) error {
	switch {
	case r.NodeID == "" || len(r.NodeID) > maxNameLength:
		return fault.New(fault.InvalidInput, "node_id must have 1 to %d characters", maxNameLength)
	case net.ParseIP(r.HostIP) == nil:
		return fault.New(fault.InvalidInput, "host_ip %.80q is not an IP address", r.HostIP)
	case r.GRPCPort < 1 || r.GRPCPort > 65535:
		return fault.New(fault.InvalidInput, "grpc_port %d: must be 1 to 65535", r.GRPCPort)
	case r.InstanceType == "" || len(r.InstanceType) > spec.MaxTypeLength:
		return fault.New(fault.InvalidInput, "instance_type must have 1 to %d characters", spec.MaxTypeLength)
	case len(r.Version) > maxNameLength:
		return fault.New(fault.InvalidInput, "version must have at most %d characters", maxNameLength)
	// A newer cubelet may have drivers that this master does not know.
	case len(r.Drivers) > maxDrivers || slices.ContainsFunc(r.Drivers, func(d string) bool {
		return len(d) > spec.MaxTypeLength || !spec.IsName(d)
	}):
		return fault.New(fault.InvalidInput, "drivers must be at most %d names of at most %d characters", maxDrivers, spec.MaxTypeLength)
	case r.DefaultDriver != "" && !slices.Contains(r.Drivers, r.DefaultDriver):
		return fault.New(fault.InvalidInput, "default_driver %.64q is not one of drivers", r.DefaultDriver)
	case !capabilitiesFit(r.RunscCapabilities) || !capabilitiesFit(r.MicroVMCapabilities):
		return fault.New(fault.InvalidInput,
			"runsc_capabilities and microvm_capabilities must be at most %d names of at most %d characters",
			maxCapabilities, spec.MaxTypeLength)
	case len(r.DriverCapabilities) > len(r.Drivers) ||
		slices.ContainsFunc(slices.Collect(maps.Keys(r.DriverCapabilities)), func(d string) bool {
			return !slices.Contains(r.Drivers, d)
		}):
		return fault.New(fault.InvalidInput, "driver_capabilities must describe only drivers")
	case len(r.Guest) > maxNameLength:
		return fault.New(fault.InvalidInput, "guest_sha256 must have at most %d characters", maxNameLength)
	case len(r.GPU.Model) > maxNameLength || len(r.GPU.Driver) > maxNameLength:
		return fault.New(fault.InvalidInput, "gpu.model and gpu.driver must have at most %d characters", maxNameLength)
	case r.Revision < 0:
		return fault.New(fault.InvalidInput, "revision %d: must not be negative", r.Revision)
	}
	return cmp.Or(host.CheckLabels(r.Labels), host.CheckLabelValue("zone", r.Zone), host.CheckLabelValue("cluster_label", r.ClusterLabel),
		checkAmounts("capacity", r.Capacity), checkAmounts("allocatable", r.Allocatable), r.Restore.Check())
}

// checkStatus rejects a heartbeat with impossible values.
func checkStatus(r roleapi.HostStatusRequest) error {
	for _, f := range []struct {
		name  string
		value float64
	}{
		{"cpu_util", r.CPUUtil},
		{"data_disk_usage_per", r.DataDisk},
		{"storage_disk_usage_per", r.StorageDisk},
		{"sys_disk_usage_per", r.SysDisk},
	} {
		if !(f.value >= 0 && f.value <= 100) {
			return fault.New(fault.InvalidInput, "%s %v: must be 0 to 100", f.name, f.value)
		}
	}
	for _, f := range []struct {
		name  string
		value int64
		limit int64
	}{
		{"sandboxes", int64(r.Sandboxes), maxAmount},
		{"revision", r.Revision, 1 << 62},
		{"quota_revision", r.QuotaRevision, 1 << 62},
		{"metric_age_ms", r.MetricAgeMS, (24 * time.Hour).Milliseconds()},
		{"mem_load_mb_usage", r.MemUsedMiB, maxAmount >> 20},
		{"realtime_create_num", r.Creating, maxAmount},
		{"create_concurrent_num", r.CreateLimit, maxAmount},
		{"max_mvm_num", r.MaxSandboxes, maxAmount},
		{"sleepers.wake_room", r.Sleepers.WakeRoom, maxAmount},
		{"sleepers.bytes", r.Sleepers.Bytes, maxAmount},
		{"sleepers.excess", r.Sleepers.Excess, maxAmount},
		{"sleepers.margin", r.Sleepers.Margin, maxAmount},
		{"sleepers.vacant", r.Sleepers.Vacant, maxAmount},
		{"disk_wanted", r.DiskWanted, maxAmount},
	} {
		if f.value < 0 || f.value > f.limit {
			return fault.New(fault.InvalidInput, "%s %d: must be 0 to %d", f.name, f.value, f.limit)
		}
	}
	switch {
	case !(r.CPULoad >= 0 && r.CPULoad <= 1e9):
		return fault.New(fault.InvalidInput, "cpu_load_usage %v is out of range", r.CPULoad)
	case len(r.Disk) > maxNameLength:
		return fault.New(fault.InvalidInput, "disk must have at most %d characters", maxNameLength)
	case len(r.CPUType) > maxNameLength:
		return fault.New(fault.InvalidInput, "cpu_type must have at most %d characters", maxNameLength)
	case slices.ContainsFunc(r.Artifacts, func(a string) bool { return len(a) > maxNameLength }):
		return fault.New(fault.InvalidInput, "local_templates has an id longer than %d characters", maxNameLength)
	}
	if r.Allocatable != nil {
		if err := checkAmounts("allocatable", *r.Allocatable); err != nil {
			return err
		}
	}
	return checkAmounts("allocated", r.Allocated)
}

func checkAmounts(what string, r host.Resources) error {
	for _, f := range []struct {
		name  string
		value int64
	}{{"milli_cpu", r.MilliCPU}, {"mem_bytes", r.MemBytes}, {"disk_bytes", r.DiskBytes}, {"slots", r.Slots}, {"gpus", r.GPUs}} {
		if f.value < 0 || f.value > maxAmount {
			return fault.New(fault.InvalidInput, "%s.%s %d: must be 0 to %d", what, f.name, f.value, int64(maxAmount))
		}
	}
	return nil
}

func capabilitiesFit(names []string) bool {
	return len(names) <= maxCapabilities && !slices.ContainsFunc(names, func(c string) bool { return len(c) > spec.MaxTypeLength })
}

func checkOrigin(o roleapi.HostOrigin) error {
	if len(o.Machine) > maxNameLength || !installdb.Mark(o.Mark).Valid() || !(installdb.Mark{Counter: o.ComparedUS}).Valid() {
		return fault.New(fault.InvalidInput, "machine must have at most %d characters, and mark and compared_us must come from a master",
			maxNameLength)
	}
	return nil
}
