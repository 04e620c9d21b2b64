package cubelet

import (
	"context"

	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sysstat"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Reported is closed when the master has accepted this process's first heartbeat. Until then the
// master shows the host as its previous process left it, or as not ready.
func (c *Cubelet) Reported() <-chan struct{} { return c.reported }

// applyHeartbeat applies the master's response to a heartbeat.
func (c *Cubelet) applyHeartbeat(ctx context.Context, sent roleapi.HostStatusRequest, response roleapi.HostStatusAnswer) {
	c.applyRetirements(ctx, response.RetiredRuntimes)
	c.applyMark(ctx, response.HostMarkAnswer)
	c.applyWarmPolicy(ctx, response.Warm, sent.Artifacts)
	c.applyPausedDisk(ctx, response.PausedDisk)
	c.ledger.applyEvictionAnswer(response)
	c.warm.dropTemplates(response.DeletedTemplates)
	if response.Quota != nil {
		c.updateQuota(ctx, *response.Quota)
	}
}

func (c *Cubelet) registration() (roleapi.HostRegisterRequest, error) {
	l, restore := c.cfg.Cubelet, c.restorable()
	physical, _, err := sysstat.Capacity(c.dir, l)
	if err != nil {
		return roleapi.HostRegisterRequest{}, err
	}
	artifacts, err := c.images.List()
	if err != nil {
		return roleapi.HostRegisterRequest{}, err
	}
	physical.GPUs = int64(len(c.gpus.Cards))
	can := map[string]host.DriverCapabilities{}
	for _, name := range l.Drivers {
		driver := c.capabilities(name).DriverCapabilities
		driver.Downloads = driver.ReadOnlyVolumes // The host mounts a recording itself, but admits it like any volume.
		driver.GPUs = c.gpus.check(name) == nil
		can[name] = driver
	}
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.ledger.refreshDiskLocked()
	return roleapi.HostRegisterRequest{
		NodeID: l.NodeID, HostIP: l.HostIP, GRPCPort: c.port, InstanceType: l.InstanceType,
		Zone: l.Zone, ClusterLabel: l.ClusterLabel, Labels: l.HostLabels(), Restore: restore,
		Capacity: physical, Allocatable: c.ledger.allocatable, Version: c.version,
		Revision: c.ledger.revision.next, HostOrigin: c.originLocked(artifacts),
		Drivers: l.Drivers, DefaultDriver: l.DefaultDriver, TemplateCache: true, EgressProxy: true,
		EgressForms: true, RunscCapabilities: hostpolicy.AllowedCapabilities(l, host.DriverRunsc),
		MicroVMCapabilities: hostpolicy.AllowedCapabilities(l, host.DriverMicroVM),
		DriverCapabilities:  can, Guest: c.guests.Current(), GPU: c.gpus.GPU,
	}, nil
}

func (c *Cubelet) heartbeatRequest() (roleapi.HostStatusRequest, error) {
	artifacts, err := c.images.List()
	if err != nil {
		return roleapi.HostStatusRequest{}, err
	}
	request := roleapi.HostStatusRequest{
		Ready: true, Artifacts: artifacts, HostUsage: sysstat.Usage(c.cfg.DataDir, c.dir, c.physical.MemBytes, c.cgroups.MemoryUsed),
	}
	if problem := c.ledger.diskProblem(); problem != "" {
		request.Ready = false
		request.Reason = problem
	}
	if err := c.nets.RulesError(); err != nil {
		request.Ready = false
		request.Reason = err.Error()
	}
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.ledger.bumpRevisionLocked() // lets the master order heartbeats
	request.Sleepers, request.DiskWanted = c.ledger.refreshDiskLocked()
	c.ledger.markReportedLocked()
	allocatable := c.ledger.allocatable
	request.Revision = c.ledger.revision.next
	request.Allocated = c.ledger.usedLocked()
	request.Allocatable = &allocatable
	request.QuotaRevision = c.ledger.quota.Revision
	request.Creating = c.ledger.creatingLocked()
	request.CreateLimit = c.ledger.createLimit
	request.MaxSandboxes = allocatable.Slots
	request.Secrets = c.ledger.secretVersionsLocked()
	request.HostOrigin = c.originLocked(artifacts)
	request.Idle = c.ledger.reportIdleLocked()
	request.Disk = c.disk
	request.Warm = c.warm.countLocked()
	request.KeepWarm = c.cfg.Cubelet.Warm.Names()
	for _, s := range c.ledger.sandboxes {
		if s.reserved {
			request.Sandboxes++
		}
	}
	return request, nil
}
