package tenants

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

func (svc *Service) view(t tenant.Tenant) client.Tenant {
	return client.Tenant{
		ID: string(t.ID), Name: t.Slug, Operator: t.ID == svc.DB.Operator.ID(), Grants: client.TenantGrants(t.Grants), Quota: client.TenantQuota(t.Quota),
		CreatedAt: httpapi.OptionalTimestamp(t.CreatedAt),
	}
}

func (svc *Service) response(r *http.Request, requestID string, t tenant.Tenant) client.TenantResponse {
	return client.TenantResponse{Envelope: httpapi.OK(r, requestID), Tenant: new(svc.view(t))}
}

func (svc *Service) serveCreate(r *http.Request, req client.TenantCreateRequest) (resp client.TenantResponse, err error) {
	if err := cmp.Or(spec.CheckRequestID(req.RequestID), tenant.CheckSlug(req.Name), (*tenant.Quota)(&req.Quota).Check()); err != nil {
		return resp, err
	}
	err = svc.DB.Update(r.Context(), func(tx *store.Tx) error {
		t, err := svc.create(r.Context(), tx, req)
		resp = svc.response(r, req.RequestID, t)
		return err
	})
	return resp, err
}

func (svc *Service) create(ctx context.Context, tx *store.Tx, req client.TenantCreateRequest) (tenant.Tenant, error) {
	t, err := svc.DB.TenantOf(ctx, tx, svc.DB.Operator.OwnerOf(req.Name))
	switch {
	case t.Deleted:
		return t, &fault.Error{Code: fault.AlreadyExists, Message: "tenant " + req.Name + " was deleted, and its history keeps the name", Remedy: "choose another name"}
	case err == nil:
		return t, &fault.Error{Code: fault.AlreadyExists, Message: "tenant " + req.Name, Remedy: "choose another name, or change the tenant with `paddock tenant set`"}
	case !errors.Is(err, fault.TenantNotFound):
		return t, err
	}
	if t, err = tenantdb.Add(ctx, tx, req.Name, req.Name); err != nil {
		return t, err
	}
	t.Grants, t.Quota = tenant.Grants(*cmp.Or(req.Grants, &client.TenantGrants{Sandboxes: true})), tenant.Quota(req.Quota)
	return t, save(ctx, tx, audit.ActionTenantCreate, t)
}

func save(ctx context.Context, tx *store.Tx, action string, t tenant.Tenant) error {
	if t.Grants.GPUs || t.Quota.GPUs > 0 { // A master of the previous release would drop them with its next change.
		if err := installdb.RequireCurrent(ctx, tx, "GPUs"); err != nil {
			return err
		}
	}
	if err := tenantdb.SaveSettings(ctx, tx, t); err != nil {
		return err
	}
	return audit.Record(ctx, tx, action, t.Slug, describe(t)...)
}

// serveGet shows other tenants only to an operator.
func (svc *Service) serveGet(r *http.Request) (client.TenantResponse, error) {
	p := auth.PrincipalOf(r.Context())
	name := cmp.Or(r.URL.Query().Get("name"), string(svc.DB.Operator.IDOfOwner(p.Tenant)))
	t, err := tenant.Tenant{}, notFound(name)
	if p.Sees(svc.DB.Operator.OwnerOf(name)) {
		t, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) (tenant.Tenant, error) { return svc.byName(r.Context(), tx, name) })
	}
	return svc.response(r, "", t), err
}

// serveList puts the operator's tenant before the first page.
func (svc *Service) serveList(r *http.Request) (client.TenantListResponse, error) {
	resp := client.TenantListResponse{Envelope: httpapi.OK(r, ""), Data: []client.Tenant{}}
	limit, err := httpapi.ParseLimit(r)
	cursor := r.URL.Query().Get("cursor")
	if cursor != "" && cursor != afterOperator && !tenant.IsID(cursor) {
		err = httpapi.ErrCursor
	}
	if err != nil {
		return resp, err
	}
	list, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]tenant.Tenant, error) {
		return tenantdb.List(r.Context(), tx, cursor, limit+2) // one of them may be the operator's record
	})
	list = slices.DeleteFunc(list, func(t tenant.Tenant) bool { return t.ID == svc.DB.Operator.ID() })
	if cursor == "" {
		list = slices.Insert(list, 0, svc.DB.Operator.Tenant())
	}
	if len(list) > limit {
		list, resp.Next = list[:limit], cmp.Or(svc.DB.Operator.OwnerOf(string(list[limit-1].ID)), afterOperator)
	}
	for _, t := range list {
		resp.Data = append(resp.Data, svc.view(t))
	}
	return resp, err
}

// afterOperator is the cursor of a page that ends with the operator's tenant. It sorts before every ID.
const afterOperator = "0"

// change runs fn in a transaction that has locked the named tenant, which must not be the operator's.
func (svc *Service) change(ctx context.Context, name string, fn func(*store.Tx, tenant.Tenant) error) error {
	if tenant.IDOf(name) == svc.DB.Operator.ID() {
		return &fault.Error{
			Code: fault.InvalidInput, Message: "tenant " + string(svc.DB.Operator) + " is the operator's, and cannot be changed or deleted",
			Remedy: "create another tenant with `paddock tenant create`",
		}
	}
	return svc.DB.Update(ctx, func(tx *store.Tx) error {
		t, err := svc.byName(ctx, tx, name)
		if err != nil {
			return err
		}
		return fn(tx, t)
	})
}

func (svc *Service) serveUpdate(r *http.Request, req client.TenantUpdateRequest) (resp client.TenantResponse, err error) {
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return resp, err
	}
	err = svc.change(r.Context(), req.Name, func(tx *store.Tx, t tenant.Tenant) error {
		if err := t.Set(req.Grants, req.Quota); err != nil {
			return err
		}
		resp = svc.response(r, req.RequestID, t)
		return save(r.Context(), tx, audit.ActionTenantUpdate, t)
	})
	return resp, err
}

func (svc *Service) serveDelete(r *http.Request, req client.TenantDeleteRequest) (resp client.Envelope, err error) {
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return resp, err
	}
	ctx := r.Context()
	return httpapi.OK(r, req.RequestID), svc.change(ctx, req.Name, func(tx *store.Tx, t tenant.Tenant) error {
		owned, err := tenantdb.LiveObjects(ctx, tx, t.ID)
		if err != nil {
			return err
		}
		if len(owned) > 0 {
			return fault.New(fault.TenantInUse, "tenant %s (%s)", t.Slug, strings.Join(owned, ", "))
		}
		if err := tenantdb.Delete(ctx, tx, t.ID); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionTenantDelete, t.Slug)
	})
}

func (svc *Service) serveWhoAmI(r *http.Request) (client.CallerResponse, error) {
	p := auth.PrincipalOf(r.Context())
	caller := client.Caller{KeyID: "anonymous", Role: string(p.Role), Tenant: p.TenantName, TenantID: string(svc.DB.Operator.IDOfOwner(p.Tenant)), Grants: client.TenantGrants(p.Grants), ServerVersion: svc.Version}
	if key := auth.APIKeyOf(r.Header); key != "" {
		caller.KeyID = auth.KeyID(key)
	}
	return client.CallerResponse{Envelope: httpapi.OK(r, ""), Caller: caller}, nil
}

// describe returns a tenant's settings as the name and value pairs of an audit entry.
func describe(t tenant.Tenant) []string {
	detail := []string{"grants", strings.Join(t.Grants.Names(), ",")}
	for name, limit := range t.Quota.ByName() {
		if *limit != 0 {
			detail = append(detail, "quota_"+name, strconv.FormatInt(*limit, 10))
		}
	}
	return detail
}
