package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) servePersist(r *http.Request, req client.VolumeRequest) (resp client.VolumeResponse, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name)); err != nil {
		return resp, err
	}
	ctx := r.Context()
	var v sandbox.Volume
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		v, _, err = mountable(ctx, tx, auth.PrincipalOf(ctx).Tenant, req.Name)
		return err
	})
	if errors.Is(err, fault.VolumeInUse) {
		return resp, heldError(v, "store it with that sandbox: `paddock sandbox pause --durable "+string(v.Holder)+"`")
	}
	var stored *client.Durability
	if err == nil && v.Placed() { // A volume that was never mounted has no data.
		stored, err = svc.Copies.Persist(ctx, v.Object())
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
			v, err = holders.RestoreVolume(ctx, tx, v)
		}
		if errors.Is(err, fault.VolumeInUse) {
			if command, resumes, err := RestoreCommand(ctx, tx, v); err != nil || resumes {
				return cmp.Or(err, heldError(v, "return both to their durable copy with "+command))
			}
		}
		return err
	})
	return svc.response(r, req.RequestID, v, err)
}

// heldError replaces the usual remedy, which is to delete the holder.
func heldError(v sandbox.Volume, remedy string) error {
	return &fault.Error{Code: fault.VolumeInUse, Message: fmt.Sprintf("volume %s is held by sandbox %s", v.Name, v.Holder), Remedy: remedy}
}

// RestoreCommand returns the quoted command that returns a lost volume to its copy. That is a resume if
// its holder has outlived the host.
func RestoreCommand(ctx context.Context, tx *store.Tx, v sandbox.Volume) (command string, resumes bool, err error) {
	var holder sandbox.Sandbox
	if v.Holder != "" {
		holder, err = sandboxdb.GetSandbox(ctx, tx, v.Holder)
	}
	if holder.Detached() {
		return "`paddock sandbox resume --allow-outdated " + string(v.Holder) + "`", true, err
	}
	return "`paddock volume restore " + v.Name + "`", false, ignore.Error(err, fault.SandboxNotFound)
}

// mountable returns a volume and its copy, or why a new sandbox cannot mount it.
func mountable(ctx context.Context, tx *store.Tx, tenant, name string) (v sandbox.Volume, c sandbox.Copy, err error) {
	if v, err = sandboxdb.GetVolume(ctx, tx, tenant, name); err == nil && v.Placed() {
		c, err = durabledb.Get(ctx, tx, v.ID)
	}
	if err == nil && v.State == sandbox.VolumeLost && c.Manifest != "" {
		command, _, err := RestoreCommand(ctx, tx, v)
		if err != nil {
			return v, c, err
		}
		return v, c, &fault.Error{
			Code: fault.VolumeLost,
			Message: fmt.Sprintf("volume %s was lost with host %s, and was mounted after its durable copy of %s",
				name, v.HostID, c.AsOf.UTC().Format(time.RFC3339)),
			Remedy: "bring the host back with its data directory, or give up the later writes with " + command,
		}
	}
	return v, c, cmp.Or(err, v.CheckMountable())
}
