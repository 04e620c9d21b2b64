package templates

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// maxPeers limits the peers offered to a fetching host.
const maxPeers = 8

// peerTracker paces peer-to-peer distribution: as many hosts may fetch an artifact at once as have
// it, or one if none does. The store thus sends it about once, and the number of holders doubles
// each round. It is safe for concurrent use.
type peerTracker struct {
	mu        sync.Mutex
	transfers map[template.ArtifactID]*transfer
}

// transfer tracks the distribution of one artifact.
type transfer struct {
	refs    int // reference count: fetches and retain calls
	active  int
	extra   int                // additional fetches admitted after PeerWait without progress
	holders map[host.ID]string // addresses
	changed chan struct{}      // closed when a waiter may be able to proceed
}

// beginFetch waits until f may fetch the artifact and returns its peers. If no fetch ends within
// PeerWait, one more is admitted, so that a hung host does not block the rest. On success the
// caller must call endFetch.
func (dist *Distributor) beginFetch(ctx context.Context, id template.ArtifactID, f host.Record) (peers []string, err error) {
	s := &dist.peers
	s.mu.Lock()
	r := s.join(id)
	known := r.holders != nil
	s.mu.Unlock()
	if !known {
		err = dist.findHolders(ctx, id, r)
	}
	for err == nil {
		s.mu.Lock()
		if r.active < max(1, len(r.holders))+r.extra {
			r.active++
			peers = r.peersOf(f.ID)
			s.mu.Unlock()
			return peers, nil
		}
		changed := r.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(dist.PeerWait):
			s.mu.Lock()
			if changed == r.changed { // no progress, and no other waiter timed out first
				r.extra++
				r.wake()
			}
			s.mu.Unlock()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop(id, r)
	return nil, err
}

func (dist *Distributor) endFetch(id template.ArtifactID, f host.Record, err error) {
	s := &dist.peers
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.transfers[id]
	r.active--
	if delete(r.holders, f.ID); err == nil {
		r.holders[f.ID] = hostconn.Address(f)
	}
	r.wake()
	s.drop(id, r)
}

// retain keeps an artifact's holders in memory until release is called.
func (s *peerTracker) retain(id template.ArtifactID) (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.join(id)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.drop(id, r)
	}
}

// join returns an artifact's transfer. The caller must call drop.
func (s *peerTracker) join(id template.ArtifactID) *transfer {
	r := s.transfers[id]
	if r == nil {
		r = &transfer{changed: make(chan struct{})}
		s.transfers[id] = r
	}
	r.refs++
	return r
}

func (s *peerTracker) drop(id template.ArtifactID, r *transfer) {
	if r.refs--; r.refs == 0 {
		delete(s.transfers, id)
	}
}

func (r *transfer) wake() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// peersOf returns holders in a random order, to spread the load among them.
func (r *transfer) peersOf(id host.ID) []string {
	var list []string
	for h, at := range r.holders {
		if h != id {
			list = append(list, at)
		}
		if len(list) == maxPeers {
			break
		}
	}
	return list
}

// fetchOptions are the timeout and the flags of a hostpb.EnsureArtifactRequest.
type fetchOptions struct {
	timeout      time.Duration
	cached, hold bool
}

// ensureArtifact makes a host fetch an artifact unless it has it.
func (dist *Distributor) ensureArtifact(ctx context.Context, a template.Artifact, f host.Record, o fetchOptions) error {
	client, err := dist.Hosts.Client(f)
	if err != nil {
		return err
	}
	peers, err := dist.beginFetch(ctx, a.ID, f)
	if err != nil {
		return err
	}
	callCtx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	manifest := dist.manifestOf(callCtx, a.ID)
	err = dist.withTokens(callCtx, a, f.ID, o.timeout, func(t fetchTokens) error {
		downloadURL, manifestURL := dist.hostURLs(a, f.ID, t)
		_, err := client.EnsureArtifact(callCtx, &hostpb.EnsureArtifactRequest{
			ArtifactId: string(a.ID), Token: t.download, Sha256: a.SHA256, SizeBytes: a.SizeBytes,
			Url: downloadURL, ManifestUrl: manifestURL,
			Peers: peers, PeerToken: t.peers, PeerKey: t.peerKey, ManifestSha256: manifest, Cached: o.cached, Hold: o.hold,
		})
		return hostconn.Error(ctx, err, f.ID)
	})
	dist.endFetch(a.ID, f, err)
	if o.cached && fault.Of(err) == fault.InsufficientCapacity {
		return fault.Wrap(fault.TemplateCacheFull, err, "template cache") // a job still waits for the capacity
	}
	return err
}

// manifestOf returns the SHA-256 of an artifact's chunk manifest. Without it the host verifies the
// whole file, which is slower but equally safe.
func (dist *Distributor) manifestOf(ctx context.Context, id template.ArtifactID) string {
	sum, err := store.Read(ctx, dist.DB, func(tx *store.Tx) (string, error) { return templatedb.ManifestOf(ctx, tx, id) })
	if err != nil && ctx.Err() == nil {
		dist.Log.WarnContext(ctx, "failed to read the chunk manifest's hash", slog.String("artifact_id", string(id)), slog.String("error", err.Error()))
	}
	return sum
}

// findHolders loads the responsive hosts that already have the artifact, from another template or
// an earlier attempt.
func (dist *Distributor) findHolders(ctx context.Context, id template.ArtifactID, r *transfer) error {
	found := map[host.ID]string{}
	err := dist.DB.View(ctx, func(tx *store.Tx) error {
		clear(found)
		placed, err := templatedb.ListPlacements(ctx, tx, id)
		if err != nil || len(placed) == 0 {
			return err
		}
		all, err := sandboxdb.ListHosts(ctx, tx)
		for _, f := range all {
			if host.HealthOf(f, tx.Now, dist.HostStaleAfter) != host.Unknown && slices.ContainsFunc(placed, func(p template.Placement) bool { return p.HostID == f.ID }) {
				found[f.ID] = hostconn.Address(f)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	dist.peers.mu.Lock()
	defer dist.peers.mu.Unlock()
	if r.holders == nil {
		r.holders = found
	}
	return nil
}
