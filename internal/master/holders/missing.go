package holders

import (
	"context"
	"errors"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// ReleaseIfMissing asks the holder of a snapshot or a volume whether it still has it. If not, and the object has a
// current copy, it is left on no host. It returns the object's new rows. The sweep does the same, but a host that
// returns with an empty disk may be used before the next sweep.
func (svc *Service) ReleaseIfMissing(ctx context.Context, sub copies.Subject) (copies.Subject, error) {
	if sub.Holder == "" || !sub.Stored.Current || !svc.isMissing(ctx, sub) {
		return sub, nil
	}
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := durabledb.Lock(ctx, tx, sub.Object); err != nil {
			return err
		}
		now, err := copies.Load(ctx, tx, sub.Object)
		switch { // The host's answer says nothing about a row that has changed since.
		case err != nil:
		case sub.Kind == sandbox.KindSnapshot && now.Snapshot.Version == sub.Snapshot.Version:
			_, err = ReleaseSnapshot(ctx, tx, now.Snapshot)
		case sub.Kind == sandbox.KindVolume && now.Volumes[0].Version == sub.Volumes[0].Version:
			_, err = ReleaseVolume(ctx, tx, now.Volumes[0])
		}
		return err
	})
	if err != nil {
		return sub, err
	}
	return svc.Copies.Lookup(ctx, sub.Object)
}

// isMissing reports whether the holder of a snapshot or a volume answers that it does not have it.
func (svc *Service) isMissing(ctx context.Context, sub copies.Subject) bool {
	f, err := svc.Copies.Responsive(ctx, sub.Holder)
	if err != nil {
		return false
	}
	if sub.Kind == sandbox.KindSnapshot {
		_, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.GetRecord, &hostpb.GetRecordRequest{Id: sub.ID})
		return errors.Is(err, fault.NotFound)
	}
	resp, err := hostconn.Call(ctx, svc.Hosts, f, hostpb.HostServiceClient.ListSandboxes, &hostpb.ListSandboxesRequest{})
	_, stored := resp.GetVolumes().GetSizes()[sub.ID]
	return err == nil && resp.GetVolumes() != nil && !stored
}
