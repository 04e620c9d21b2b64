package volumes

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/durable"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) servePersist(r *http.Request, req client.VolumeRequest) (resp client.VolumeResponse, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name)); err != nil {
		return resp, err
	}
	v, err := svc.get(r.Context(), auth.PrincipalOf(r.Context()).Tenant, req.Name)
	if err = cmp.Or(err, v.CheckMountable()); err != nil {
		return resp, err
	}
	// A volume that was never mounted has no data, so its row is all of it.
	stored := &client.Durability{Status: client.DurableStored, AsOf: httpapi.Timestamp(v.CreatedAt)}
	if v.Placed() {
		stored, err = svc.Durable.Persist(r.Context(), v.Object())
	}
	if resp, err = svc.response(r, req.RequestID, v, err); err == nil {
		resp.Volume.Durable = stored
	}
	return resp, err
}

func (svc *Service) serveRestore(r *http.Request, req client.VolumeRequest) (resp client.VolumeResponse, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name)); err != nil {
		return resp, err
	}
	ctx := r.Context()
	var v sandbox.Volume
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if v, err = sandboxdb.GetVolume(ctx, tx, auth.PrincipalOf(ctx).Tenant, req.Name); err == nil {
			v, err = durable.RestoreVolume(ctx, tx, v)
		}
		return err
	})
	return svc.response(r, req.RequestID, v, err)
}

// mountable returns a volume and its copy, or why a new sandbox cannot mount it.
func mountable(ctx context.Context, tx *store.Tx, tenant, name string) (v sandbox.Volume, c sandbox.Copy, err error) {
	if v, err = sandboxdb.GetVolume(ctx, tx, tenant, name); err == nil && v.Placed() {
		c, err = durabledb.Get(ctx, tx, v.ID)
	}
	if err == nil && v.State == sandbox.VolumeLost && c.Manifest != "" {
		err = &fault.Error{
			Code:    fault.VolumeLost,
			Message: fmt.Sprintf("volume %s was lost with host %s, and was mounted after its durable copy of %s", name, v.HostID, c.AsOf.UTC().Format(time.RFC3339)),
			Remedy:  "bring the host back with its data directory, or give up the later writes with `paddock volume restore " + name + "`",
		}
	}
	return v, c, cmp.Or(err, v.CheckMountable())
}
