package cubelet

import (
	"context"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

var protoStates = map[state]hostpb.SandboxState{
	starting: hostpb.SandboxState_SANDBOX_STATE_STARTING,
	running:  hostpb.SandboxState_SANDBOX_STATE_RUNNING,
	stopping: hostpb.SandboxState_SANDBOX_STATE_STOPPING,
	exited:   hostpb.SandboxState_SANDBOX_STATE_EXITED,

	pausing:     hostpb.SandboxState_SANDBOX_STATE_PAUSING,
	paused:      hostpb.SandboxState_SANDBOX_STATE_PAUSED,
	resuming:    hostpb.SandboxState_SANDBOX_STATE_RESUMING,
	rollingBack: hostpb.SandboxState_SANDBOX_STATE_ROLLING_BACK,
}

// Describe returns the state of s as the cubelet has recorded it.
func (s *Runner) Describe() *hostpb.Sandbox {
	s.ledger.Lock()
	defer s.ledger.Unlock()
	steps := map[string]int64{}
	for name, took := range s.steps {
		steps[name] = took.Microseconds()
	}
	m := &hostpb.Sandbox{
		SandboxId: s.spec.ID, TemplateId: s.spec.TemplateID, ArtifactId: s.spec.ArtifactID,
		State: protoStates[s.state], Ip: s.status.Network.IP, Reason: s.reason, StepUs: steps,
		Resources: protoResources(s.size()), CreatedAt: timestamppb.New(s.spec.CreatedAt),
		Generation: s.status.Generation, Warm: s.status.Box != "",
		NetworkRevision: s.status.NetworkRevision, Driver: s.spec.Driver, IncidentRevision: s.env.incidents.Revision(s.id),
	}
	if s.state == paused && s.awaited != "" { // The master must not conclude that the transition has failed.
		m.State = protoStates[s.awaited]
	}
	for _, v := range s.spec.Volumes {
		m.VolumeIds = append(m.VolumeIds, v.ID)
	}
	if k := s.status.Saved; k != nil {
		m.KeptBytes = k.Bytes
		m.WithMemory = k.WithMemory
		if !s.reserved {
			m.Ip = "" // another sandbox may have the address
		}
	}
	return m
}

// List describes all sandboxes of the host.
func (c *Cubelet) List() (list []*hostpb.Sandbox) {
	for _, s := range c.ledger.runners() {
		list = append(list, s.Describe())
	}
	return list
}

// Inspect is Describe plus the details that need a query each: the exit of the start command, and a
// kernel that died before its watcher noticed.
func (s *Runner) Inspect(ctx context.Context) *hostpb.Sandbox {
	exit := s.startExit(ctx)
	m := s.Describe()
	m.StartExit = exit
	s.ledger.Lock()
	defer s.ledger.Unlock()
	if m.GetState() != protoStates[running] {
		return m
	}
	if s.state != running {
		m.State = protoStates[s.state]
		m.Reason = s.reason
	} else if !s.status.Kernel.Alive() {
		m.State = protoStates[exited]
		if _, m.Reason = exitCause(s, s.size().MemBytes); !s.spec.Throwaway { // The master would delete it.
			m.State, m.Reason = protoStates[pausing], crashCause(m.Reason)
		}
	}
	return m
}

// startExitTimeout keeps a busy or frozen guest from delaying a caller that wants the sandbox's
// state or log.
const startExitTimeout = time.Second

// startExit returns how the start command of s ended. It returns nil if the
// command runs, if there is none, or if the guest does not respond in time.
func (s *Runner) startExit(ctx context.Context) *hostpb.StartExit {
	s.ledger.Lock()
	guest, runs, hasCommand := s.guest, s.state == running, len(s.spec.Command) > 0
	s.ledger.Unlock()
	if known := guest.CachedStartExit(); known != nil || !runs {
		return known
	}
	ctx, stop := s.WithLifetime(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, startExitTimeout)
	defer cancel()
	return guest.StartExit(ctx, hasCommand)
}

// Stats returns the resource usage of the named sandboxes, or of all if ids is empty. It skips
// unknown IDs.
func (c *Cubelet) Stats(ctx context.Context, ids []string) (list []*hostpb.SandboxStats) {
	all := c.ledger.runners()
	if len(ids) > 0 {
		all = nil
		for _, id := range ids {
			if s, err := c.Find(id); err == nil {
				all = append(all, s)
			}
		}
	}
	list = make([]*hostpb.SandboxStats, len(all))
	var group errgroup.Group // a sandbox's kernel may be slow to respond
	group.SetLimit(16)
	for i, s := range all {
		group.Go(func() error {
			list[i] = s.stat(ctx)
			return nil
		})
	}
	_ = group.Wait() // never fails
	return list
}

func (s *Runner) stat(ctx context.Context) *hostpb.SandboxStats {
	s.ledger.Lock()
	e, reserved := s.entry(), s.reserved
	// A start in progress changes these fields, so work on a copy.
	s = &Runner{
		immutable: s.immutable, guarded: guarded{status: s.status}, startup: startup{
			boxID: s.boxID, box: runtime.Sandbox{ID: s.box.ID, Dir: s.box.Dir}, group: s.group,
		},
	}
	s.ledger.Unlock()
	m := &hostpb.SandboxStats{
		SandboxId: e.ID, At: timestamppb.New(time.Now()), MemLimitBytes: e.Resources.MemBytes,
		MilliCpuLimit: e.Resources.MilliCPU, DiskLimitBytes: e.Writable,
	}
	if e.Saved != nil {
		m.DiskBytes = e.Saved.Bytes
	}
	if !reserved {
		return m
	}
	u, size := s.group.Usage(), s.footprint(supervisorTimeout)
	m.CpuUs = u.CPUMicros
	m.MemBytes = size.memory
	m.Processes = u.Processes
	m.OomKills = u.OOMKills
	m.MemBytes = min(m.MemBytes, m.MemLimitBytes) // cached files can fill the headroom of the cgroup
	m.DiskBytes = size.files
	if inside, known := s.usageInside(ctx, supervisorTimeout); known && inside.Processes > 0 {
		m.MemBytes = min(max(0, inside.MemBytes), m.MemLimitBytes)
		m.DiskBytes = min(max(0, inside.DiskBytes), m.DiskLimitBytes)
		m.Processes = min(inside.Processes, maxPIDs)
		m.OomKills = max(0, inside.OOMKills)
	} else {
		m.OomKills += max(0, s.limitEvents(ctx, supervisorTimeout).OOMKills)
	}
	m.RxBytes, m.TxBytes = s.env.nets.Traffic(e.Network)
	return m
}

func protoResources(r host.Resources) *hostpb.Resources {
	return &hostpb.Resources{MilliCpu: r.MilliCPU, MemBytes: r.MemBytes, DiskBytes: r.DiskBytes, Slots: r.Slots, Gpus: r.GPUs}
}

// Volumes describes all volumes of the host.
func (c *Cubelet) Volumes() *hostpb.VolumeList {
	c.ledger.Lock()
	list := &hostpb.VolumeList{Sizes: maps.Clone(c.ledger.volumeSizes), Versions: map[string]int64{}}
	c.ledger.Unlock()
	for id := range list.GetSizes() {
		if version, err := c.volumes.Version(id); err == nil {
			list.Versions[id] = version
		}
	}
	return list
}

// Record returns what a master needs to recover the row of a sandbox or snapshot.
func (c *Cubelet) Record(id string) (*hostpb.GetRecordResponse, error) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	if k, ok := c.ledger.snapshots.GetLocked(id); ok {
		return &hostpb.GetRecordResponse{Record: k.Record}, nil
	}
	s, ok := c.ledger.sandboxes[id]
	if !ok {
		return nil, fault.New(fault.NotFound, "sandbox or snapshot %.128q on host %s", id, c.cfg.Cubelet.NodeID)
	}
	e := s.entry()
	return &hostpb.GetRecordResponse{Record: e.Record, AccessToken: e.AccessToken, Metadata: e.Metadata, ExposedPorts: e.Ports}, nil
}
