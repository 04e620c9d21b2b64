package volumes

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Routes returns the routes of the volume API.
func (svc *Service) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathVolume, Tag: "volumes", Summary: "Create a volume, or return the one with the same name and size.", In: openapi.JSON(client.VolumeCreateRequest{}), Out: openapi.JSON(client.VolumeResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveCreate,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathVolume, Tag: "volumes", Summary: "Get a volume.", Params: []openapi.Param{httpapi.Required("name")}, Out: openapi.JSON(client.VolumeResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveGet,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathVolumes, Tag: "volumes", Summary: "List volumes by tenant and name.", Params: []openapi.Param{httpapi.TenantParam, httpapi.OwnParam, httpapi.LimitParam, httpapi.Query("cursor", "the value of next from the previous page")}, Out: openapi.JSON(client.VolumeListResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveList,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathVolume, Tag: "volumes", Summary: "Delete a volume that no sandbox holds, and wait until its data is removed.", In: openapi.JSON(client.VolumeDeleteRequest{}), Out: openapi.JSON(client.Envelope{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveDelete,
		},
	}
}

func view(v sandbox.Volume, tenant string) client.NamedVolume {
	out := client.NamedVolume{Name: v.Name, Tenant: tenant, Status: client.VolumeAvailable, SizeBytes: v.Bytes, SandboxID: string(v.Holder), CreatedAt: httpapi.Timestamp(v.CreatedAt)}
	if v.State != sandbox.VolumeCreating { // that placement may still be abandoned
		out.VolumeID, out.HostID = string(v.ID), string(v.HostID)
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

func respond(w http.ResponseWriter, r *http.Request, requestID string, v sandbox.Volume, err error, warnings ...string) {
	resp := client.VolumeResponse{Envelope: cubeapi.OK(httpapi.ResponseID(r, requestID)), Volume: new(view(v, auth.PrincipalOf(r.Context()).TenantName))}
	resp.Warnings = warnings
	serve.Reply(w, r, resp, err)
}

func (svc *Service) serveCreate(w http.ResponseWriter, r *http.Request) {
	var req client.VolumeCreateRequest
	unknown, err := serve.ReadJSONWarn(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name), sandbox.CheckVolumeSize(req.SizeBytes))
	}
	var v sandbox.Volume
	if err == nil {
		v, err = svc.create(r.Context(), req.Name, req.SizeBytes)
	}
	respond(w, r, req.RequestID, v, err, httpapi.UnknownFieldWarnings(unknown)...)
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
			if v, err = sandboxdb.AddVolume(ctx, tx, sandbox.Volume{Tenant: tenant, Name: name, Bytes: size}); err != nil {
				return err
			}
			return audit.Record(ctx, tx, audit.ActionVolumeCreate, name, "size_bytes", strconv.FormatInt(size, 10))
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

func (svc *Service) serveGet(w http.ResponseWriter, r *http.Request) {
	name := r.URL.Query().Get("name")
	var v sandbox.Volume
	err := sandbox.CheckVolumeName(name)
	if err == nil {
		v, err = svc.get(r.Context(), auth.PrincipalOf(r.Context()).Tenant, name)
	}
	respond(w, r, "", v, err)
}

func (svc *Service) get(ctx context.Context, tenant, name string) (sandbox.Volume, error) {
	return store.Read(ctx, svc.DB, func(tx *store.Tx) (sandbox.Volume, error) { return sandboxdb.GetVolume(ctx, tx, tenant, name) })
}

func (svc *Service) serveList(w http.ResponseWriter, r *http.Request) {
	resp := client.VolumeListResponse{Envelope: cubeapi.OK(httpapi.RequestID(r)), Data: []client.NamedVolume{}}
	limit, err := httpapi.ParseLimit(r)
	cursor := r.URL.Query().Get("cursor")
	f := sandboxdb.VolumeFilter{Owners: svc.DB.ListedOwners(r.Context(), r.URL.Query()), Named: true, Limit: limit + 1}
	if f.AfterTenant, f.AfterName = splitKey(cursor); cursor != "" && sandbox.CheckVolumeName(f.AfterName) != nil {
		err = fault.New(fault.InvalidInput, "cursor: not a cursor returned by this list")
	}
	var list []sandbox.Volume
	if err == nil {
		list, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]sandbox.Volume, error) {
			return sandboxdb.ListVolumes(r.Context(), tx, f)
		})
	}
	if len(list) > limit {
		list, resp.Next = list[:limit], keyOf(list[limit-1])
	}
	nameOf := svc.DB.TenantNamer(r.Context())
	for _, v := range list {
		resp.Data = append(resp.Data, view(v, nameOf(v.Tenant)))
	}
	serve.Reply(w, r, resp, err)
}

func (svc *Service) serveDelete(w http.ResponseWriter, r *http.Request) {
	var req client.VolumeDeleteRequest
	err := serve.ReadJSON(r, httpapi.MaxBodyBytes, &req)
	if err == nil {
		err = cmp.Or(spec.CheckRequestID(req.RequestID), sandbox.CheckVolumeName(req.Name))
	}
	if err == nil {
		err = svc.delete(r.Context(), req.Name)
	}
	httpapi.Respond(w, r, req.RequestID, err)
}
