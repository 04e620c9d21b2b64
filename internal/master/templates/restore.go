package templates

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	maxRestoreHosts = 8
	// rereadAfter keeps routine checks from reading a corrupt image, in the store or on a host, again and again.
	rereadAfter = time.Hour
)

// Ensure returns nil if an empty host can fetch an artifact. It stores a lost one again from a host, and
// then returns the damage that it repaired. Only fault.ArtifactLost proves a loss, which it records.
func (vf *Verifier) Ensure(ctx context.Context, id template.ArtifactID, depth roleapi.CheckDepth) (repaired string, _ error) {
	a, err := store.Read(ctx, vf.DB, func(tx *store.Tx) (template.Artifact, error) { return templatedb.GetArtifact(ctx, tx, id) })
	if errors.Is(err, fault.ArtifactNotFound) || err == nil && !wasBuilt(a) {
		return "", lostError("artifact " + string(id) + " has been deleted")
	} else if err != nil {
		return "", err
	}
	if depth == roleapi.CheckContent {
		vf.corrupt.Clear()
	}
	state, reason, err := vf.locate(ctx, a, depth)
	if err == nil && state == dataInStore && a.State == template.ArtifactFailed && depth != roleapi.CheckContent {
		state, reason, err = vf.reread(ctx, a)
	}
	switch {
	case err != nil:
		return "", err
	case state == dataLocalOnly:
		return "", &fault.Error{Code: fault.ArtifactLost, Message: "artifact " + string(id) + " is only on this master's disk", Remedy: "run `paddock tpl merge` for its template"}
	case state == dataLost:
		return reason, vf.restoreOrMark(ctx, a, reason)
	case a.State == template.ArtifactFailed:
		return a.Error, vf.markRestored(ctx, a)
	}
	return "", nil
}

func wasBuilt(a template.Artifact) bool {
	return (a.State == template.ArtifactReady || a.State == template.ArtifactFailed) && a.SizeBytes > 0
}

func lostError(reason string) error {
	return &fault.Error{
		Code: fault.ArtifactLost, Message: reason,
		Remedy: "start a host that has the image, or restore the store's objects from a backup, and run `paddock verify`; otherwise rebuild it with `paddock tpl redo`",
	}
}

// recentlyCorrupt reports whether an artifact had the wrong content on a host or, without one, in the store.
func (vf *Verifier) recentlyCorrupt(where fetchKey) bool {
	at, found := vf.corrupt.Load(where)
	return found && time.Since(at.(time.Time)) < rereadAfter // the map has no other type
}

// reread checks the content of a lost artifact that seems to be back.
func (vf *Verifier) reread(ctx context.Context, a template.Artifact) (dataState, string, error) {
	if vf.recentlyCorrupt(fetchKey{artifact: a.ID}) {
		return dataLost, "the data of " + string(a.ID) + " in the artifact store is damaged", nil
	}
	state, reason, err := vf.locate(ctx, a, roleapi.CheckContent)
	if err == nil && state == dataLost {
		vf.corrupt.Store(fetchKey{artifact: a.ID}, time.Now())
	}
	return state, reason, err
}

// restoreOrMark restores an artifact that the store has lost. Otherwise it marks it as lost, and returns
// fault.ArtifactLost.
func (vf *Verifier) restoreOrMark(ctx context.Context, a template.Artifact, reason string) error {
	failure := vf.restore(ctx, a)
	if failure == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	why := fmt.Sprintf("%s, and it could not be restored (%v)", reason, failure)
	return cmp.Or(vf.recordLost(ctx, a, why), lostError(why))
}

func (vf *Verifier) recordLost(ctx context.Context, a template.Artifact, reason string) error {
	if a.State != template.ArtifactReady {
		return nil
	}
	vf.Log.WarnContext(ctx, "artifact lost", slog.String("artifact_id", string(a.ID)), slog.String("why", reason))
	return vf.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		current, err := templatedb.GetArtifact(ctx, tx, a.ID)
		if err != nil || current.State != template.ArtifactReady || current.Version != a.Version {
			return ignore.Error(err, fault.ArtifactNotFound) // it changed since the check
		}
		return markLost(ctx, tx, current, reason)
	})
}

// restore copies an artifact from a host to the store. Unlike a rebuild, that keeps the bytes that saved
// memory refers to. Concurrent calls share one transfer, which outlives them.
func (vf *Verifier) restore(ctx context.Context, a template.Artifact) error {
	result := vf.restoring.DoChan(string(a.ID), func() (any, error) {
		ctx, cancel := vf.Tasks.Detach(ctx, maxDistributionTime)
		defer cancel()
		hosts, err := store.Read(ctx, vf.DB, func(tx *store.Tx) ([]host.Record, error) { return vf.hostsWith(ctx, tx, a.ID) })
		err = cmp.Or(err, errors.New("no reachable host has it intact"))
		for _, f := range hosts[:min(len(hosts), maxRestoreHosts)] {
			if err = vf.restoreFrom(ctx, a, f); err == nil {
				vf.Log.WarnContext(ctx, "restored a lost artifact from a host", slog.String("artifact_id", string(a.ID)), slog.String("host_id", string(f.ID)))
				break
			}
			if errors.Is(err, fault.InvalidInput) { // the template center has compared the checksum
				vf.corrupt.Store(fetchKey{a.ID, f.ID}, time.Now())
			}
			err = fmt.Errorf("host %s: %w", f.ID, err)
		}
		return nil, err
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (vf *Verifier) hostsWith(ctx context.Context, tx *store.Tx, id template.ArtifactID) ([]host.Record, error) {
	placements, err := templatedb.ListPlacements(ctx, tx, id) // ahead of the heartbeats after a fetch
	if err != nil {
		return nil, err
	}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	return slices.DeleteFunc(hosts, func(f host.Record) bool {
		has := slices.Contains(f.Artifacts, string(id)) || slices.ContainsFunc(placements, func(p template.Placement) bool { return p.HostID == f.ID })
		return !has || host.HealthOf(f, tx.Now, vf.Distributor.HostStaleAfter) == host.Unknown || vf.recentlyCorrupt(fetchKey{id, f.ID})
	}), err
}

func (vf *Verifier) restoreFrom(ctx context.Context, a template.Artifact, f host.Record) error {
	// A first upload can reuse a damaged chunk, which reading it back removes.
	for retried := false; ; retried = true {
		stored, err := vf.relay(ctx, a, f)
		if errors.Is(err, fault.TokenRejected) { // the host has the data, with a key from before a change of the callback token
			if err = vf.Distributor.ensureArtifact(ctx, a, f, fetchOptions{timeout: hostconn.CallTimeout, cached: true}); err == nil {
				stored, err = vf.relay(ctx, a, f)
			}
		}
		if err != nil {
			return err
		}
		switch state, reason, err := vf.locate(ctx, a, roleapi.CheckContent); {
		case err != nil:
			return err
		case state == dataInStore:
			a.Backend, a.Location = stored.Backend, stored.ObjectKey
			return vf.markRestored(ctx, a)
		case retried:
			return lostError(reason)
		}
	}
}

// relay streams an artifact from a host to the template center, which accepts only the recorded checksum.
func (vf *Verifier) relay(ctx context.Context, a template.Artifact, f host.Record) (stored roleapi.TCArtifactAnswer, _ error) {
	source, err := vf.Distributor.Hosts.Client(f)
	if err != nil {
		return stored, err
	}
	call, cancel := context.WithTimeout(ctx, vf.DistributeTimeout)
	defer cancel()
	err = vf.Distributor.withTokens(call, a, f.ID, vf.DistributeTimeout, func(t fetchTokens) error {
		silent := time.AfterFunc(hostconn.CallTimeout, cancel)
		var data artifactReader
		data.stream, data.err = source.ReadArtifact(call, &hostpb.ReadArtifactRequest{ArtifactId: string(a.ID), Token: t.peers, Sha256: a.SHA256, SizeBytes: a.SizeBytes})
		_, err := data.Read(nil) // a refusal comes before any data
		if silent.Stop(); err == nil {
			stored, err = vf.Center.UploadArtifact(call, string(a.ID), &data, nil)
		}
		return cmp.Or(hostconn.Error(ctx, ignore.Error(data.err, io.EOF), f.ID), err)
	})
	return stored, err
}

// artifactReader reads the stream of ReadArtifact.
type artifactReader struct {
	stream hostpb.HostService_ReadArtifactClient
	rest   []byte
	err    error
}

func (r *artifactReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 && r.err == nil {
		part, err := r.stream.Recv()
		r.rest, r.err = part.GetData(), err
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, r.err
}

// markRestored records that the store has the data of a again, and takes the loss off its templates.
func (vf *Verifier) markRestored(ctx context.Context, a template.Artifact) error {
	return vf.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		current, err := templatedb.GetArtifact(ctx, tx, a.ID)
		if err != nil || !wasBuilt(current) || current.SHA256 != a.SHA256 {
			return err
		}
		if current.State == template.ArtifactFailed {
			if err := clearLoss(ctx, tx, current); err != nil {
				return err
			}
			if current, err = templatedb.MoveArtifact(ctx, tx, current, template.OnArtifactClaimed); err != nil {
				return err
			}
		}
		current.Backend, current.Location, current.Error = a.Backend, a.Location, ""
		_, err = templatedb.MoveArtifact(ctx, tx, current, template.OnArtifactStored)
		return err
	})
}

// clearLoss undoes Repairer.recordLoss.
func clearLoss(ctx context.Context, tx *store.Tx, a template.Artifact) error {
	list, err := templatedb.DefinitionsOf(ctx, tx, a.ID, repairBatchSize)
	for _, d := range list {
		if err == nil && slices.Contains(repairable, d.State) && strings.HasPrefix(d.Error, a.Error+";") {
			d.Error = ""
			_, err = templatedb.MoveDefinition(ctx, tx, d, keepsState[d.State])
		}
	}
	return err
}
