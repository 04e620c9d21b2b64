package cubelet

import (
	"context"
	"os"
	goruntime "runtime"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// transfer is an upload, install or drop of saved state in progress. The ledger's lock guards it.
type transfer struct {
	ids       []string // the IDs of its sandbox, snapshot and volumes
	writes    bool     // It excludes other transfers of these, and mounts of the volumes.
	abort     func(cause error)
	bytes     int64             // reserved disk space
	wakeBytes int64             // the disk size of an installed sandbox that stays paused
	artifact  string            // the image that must stay cached
	versions  []volume.ReadOnly // the versions that must stay cached
	done      chan struct{}
}

// diskNeed returns the disk space that t installs.
func (t *transfer) diskNeed() diskNeed {
	claim := room.Claim{Kind: room.Install, Bytes: t.bytes}
	if sandbox.CheckID(t.ids[0]) == nil {
		claim = room.ArrivingSandbox(t.bytes, t.wakeBytes)
	}
	return diskNeed{Claim: claim, what: t.ids[0], artifact: t.artifact, versions: t.versions}
}

// beginTransfer waits until no transfer writes the objects of t, and registers t if admitLocked then
// reports that there is work. Unless end is nil, the caller must call it.
func (c *Cubelet) beginTransfer(
	ctx context.Context, t *transfer, admitLocked func(*diskClaim) (work bool, err error),
) (end func(), err error) {
	err = c.ledger.claim(ctx, func(space *diskClaim) (err error) {
		end, err = c.tryTransfer(ctx, t, func() (bool, error) { return admitLocked(space) })
		return err
	})
	return end, err
}

func (c *Cubelet) tryTransfer(ctx context.Context, t *transfer, admitLocked func() (work bool, err error)) (end func(), _ error) {
	c.ledger.Lock()
	for other := c.ledger.writerLocked(t.ids...); other != nil; other = c.ledger.writerLocked(t.ids...) {
		c.ledger.Unlock()
		if err := waitFor(ctx, other.done); err != nil {
			return nil, err
		}
		c.ledger.Lock()
	}
	defer c.ledger.Unlock()
	stopped := fault.Wrap(fault.HostUnreachable, errStopping, "host %s", c.cfg.Cubelet.NodeID)
	if c.ledger.closing {
		return nil, stopped
	}
	if work, err := admitLocked(); !work || err != nil {
		return nil, err
	}
	if t.writes {
		for _, id := range t.ids {
			c.ledger.abortUploadsLocked(id)
		}
	}
	t.done = make(chan struct{})
	c.ledger.transfers = append(c.ledger.transfers, t)
	c.ledger.bumpRevisionLocked()
	c.wg.Go(func() {
		if waitFor(c.baseCtx, t.done) != nil {
			t.abort(stopped)
			<-t.done
		}
	})
	return func() {
		c.ledger.Lock()
		defer c.ledger.Unlock()
		c.ledger.transfers = slices.DeleteFunc(c.ledger.transfers, func(other *transfer) bool { return other == t })
		c.ledger.bumpRevisionLocked()
		close(t.done)
	}, nil
}

// restorable describes the saved state that this host can restore.
func (env *environment) restorable() *host.Restore {
	r := &host.Restore{Arch: goruntime.GOARCH, Guests: true, Areas: true, GPU: env.gpus.String(), Saves: map[string]host.Needs{}}
	_, r.TakesRuntimes = env.drivers[host.DriverRunsc]
	if d, ok := env.drivers[host.DriverRunsc].(*runsc.Driver); ok {
		r.Runsc = d.InstalledVersion()
	}
	r.Retired = runtimeStore(env.dir).Retired()
	for _, name := range host.Drivers() {
		if !env.capabilities(name).SavesMemory {
			continue
		}
		versions := env.drivers[name].Versions()
		saves := host.Needs{Arch: r.Arch, CPUFeatures: env.drivers[name].CPUFeatures()}
		if len(versions) == 1 {
			saves.Runtime = versions[0]
		}
		r.Runtimes = append(r.Runtimes, versions...)
		r.CPUFeatures = append(r.CPUFeatures, saves.CPUFeatures...)
		r.Saves[name] = saves
	}
	return r
}

// transferError gives the errors of the host's files a code.
func transferError(err error, id string) error {
	if err != nil && fault.Of(err) == fault.Internal {
		return savedstate.OrDiskFault(fault.Wrap(fault.DataDirUnusable, err, "saved state of %s", id))
	}
	return err
}

func removeDraft(path string) {
	_ = os.RemoveAll(path) // After a failure, the next start removes it.
}
