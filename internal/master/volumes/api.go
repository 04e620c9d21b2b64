package volumes

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Routes returns the routes of the volume API.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("volumes",
		httpapi.Write.Route("POST", roleapi.PathVolume, "Create a volume, or return the one with the same name and size.",
			httpapi.JSON(httpapi.Strict, svc.serveCreate)),
		httpapi.Read.Route("GET", roleapi.PathVolume, "Get a volume.", httpapi.NoBody(svc.serveGet), httpapi.Required("name")),
		httpapi.Read.Route("GET", roleapi.PathVolumes, "List volumes by tenant and name.",
			httpapi.NoBody(svc.serveList), httpapi.TenantParam,
			httpapi.OwnParam, httpapi.LimitParam, httpapi.NextParam),
		httpapi.Write.Route("POST", roleapi.PathVolumePersist,
			"Copy a volume that no sandbox holds to the object store, and wait until it is durable.",
			httpapi.JSON(httpapi.Strict, svc.servePersist)),
		httpapi.Write.Route("POST", roleapi.PathVolumeRestore,
			"Make a lost volume available with the contents of its outdated durable copy.",
			httpapi.JSON(httpapi.Strict, svc.serveRestore)),
		httpapi.Write.Route("DELETE", roleapi.PathVolume,
			"Delete a volume that no sandbox or snapshot uses, and wait until its data is removed.",
			httpapi.JSON(httpapi.Strict, svc.serveDelete)),
	)
}

func view(v sandbox.Volume, tenant string) client.NamedVolume {
	out := client.NamedVolume{
		Name: v.Name, Tenant: tenant, Status: client.VolumeAvailable, SizeBytes: v.Bytes,
		SandboxID: string(v.Holder), CreatedAt: httpapi.Timestamp(v.CreatedAt),
	}
	if v.State != sandbox.VolumeCreating { // That placement may still be abandoned.
		out.VolumeID = string(v.ID)
		out.HostID = string(v.HostID)
	}
	switch {
	case v.State == sandbox.VolumeLost:
		out.Status = client.VolumeLost
	case v.State == sandbox.VolumeDeleting:
		out.Status = client.VolumeDeleting
	case v.Holder != "":
		out.Status = client.VolumeInUse
	}
	return out
}

// response is the response to a call about v, which may have failed with err.
func (svc *Service) response(r *http.Request, requestID string, v sandbox.Volume, err error) (client.VolumeResponse, error) {
	out := view(v, auth.PrincipalOf(r.Context()).TenantName)
	if err == nil && v.Placed() {
		var c sandbox.Copy
		c, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) (sandbox.Copy, error) { return durabledb.Get(r.Context(), tx, v.ID) })
		out.Durable = copies.View(c)
		out.Version = c.Manifest
	}
	return client.VolumeResponse{Envelope: httpapi.OK(r, requestID), Volume: &out}, err
}

func (svc *Service) serveCreate(r *http.Request, req client.VolumeCreateRequest) (resp client.VolumeResponse, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name),
		sandbox.CheckVolumeSize(req.SizeBytes)); err != nil {
		return resp, err
	}
	v, err := svc.create(r.Context(), req.Name, req.SizeBytes)
	return svc.response(r, req.RequestID, v, err)
}

// create stores a volume's row. No host is involved until a sandbox mounts the volume.
func (svc *Service) create(ctx context.Context, name string, size int64) (v sandbox.Volume, err error) {
	tenant := auth.PrincipalOf(ctx).Tenant
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		account, err := quota.Open(ctx, tx, tenant)
		if err != nil {
			return err
		}
		v, err = sandboxdb.GetVolume(ctx, tx, tenant, name)
		switch {
		case errors.Is(err, fault.VolumeNotFound):
			if err := account.Take(quota.Demand{DiskBytes: size}); err != nil {
				return err
			}
			if err := Add(ctx, tx, sandbox.Volume{Tenant: tenant, Name: name, Bytes: size}); err != nil {
				return err
			}
			v, err = sandboxdb.GetVolume(ctx, tx, tenant, name)
			return err
		case err != nil:
			return err
		case v.State == sandbox.VolumeDeleting:
			return fault.New(fault.StateConflict, "volume %s is being deleted", name)
		case v.Bytes != size:
			return fault.New(fault.AlreadyExists, "volume %s exists with a size of %d bytes, not %d", name, v.Bytes, size)
		}
		return nil
	})
	return v, err
}

func (svc *Service) serveGet(r *http.Request) (resp client.VolumeResponse, err error) {
	name := r.URL.Query().Get("name")
	if err := sandbox.CheckVolumeName(name); err != nil {
		return resp, err
	}
	v, err := svc.get(r.Context(), auth.PrincipalOf(r.Context()).Tenant, name)
	return svc.response(r, "", v, err)
}

func (svc *Service) get(ctx context.Context, tenant, name string) (sandbox.Volume, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Volume, error) { return sandboxdb.GetVolume(ctx, tx, tenant, name) })
}

func (svc *Service) serveList(r *http.Request) (client.VolumeListResponse, error) {
	resp := client.VolumeListResponse{Envelope: httpapi.OK(r, ""), Data: []client.NamedVolume{}}
	limit, err := httpapi.ParseLimit(r)
	cursor := r.URL.Query().Get("cursor")
	f := sandboxdb.VolumeFilter{Owners: svc.DB.ListedOwners(r.Context(), r.URL.Query()), Named: true, Limit: limit + 1}
	f.AfterTenant, f.AfterName = splitKey(cursor)
	if cursor != "" && sandbox.CheckVolumeName(f.AfterName) != nil {
		err = httpapi.ErrCursor
	}
	if err != nil {
		return resp, err
	}
	var stored map[string]sandbox.Copy
	list, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) (list []sandbox.Volume, err error) {
		if list, err = sandboxdb.ListVolumes(r.Context(), tx, f); err == nil {
			stored, err = copies.Of(r.Context(), tx, list)
		}
		return list, err
	})
	if len(list) > limit {
		list, resp.Next = list[:limit], keyOf(list[limit-1])
	}
	nameOf := svc.DB.TenantNamer(r.Context())
	for _, v := range list {
		out := view(v, nameOf(v.Tenant))
		c := stored[string(v.ID)]
		out.Durable = copies.View(c)
		out.Version = c.Manifest
		resp.Data = append(resp.Data, out)
	}
	return resp, err
}

func (svc *Service) serveDelete(r *http.Request, req client.VolumeDeleteRequest) (resp client.Envelope, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name)); err != nil {
		return resp, err
	}
	return httpapi.OK(r, req.RequestID), svc.delete(r.Context(), req.Name)
}
