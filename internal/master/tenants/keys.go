package tenants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	maxKeyText     = 200 // bytes of a key's name and of its user
	maxKeyLifetime = 100 * 365 * 24 * time.Hour
)

var keyIDForm = regexp.MustCompile(`^key-[0-9a-f]{12}$`)

func viewKey(k tenant.Key, name string, now time.Time) client.Key {
	out := client.Key{
		ID: k.ID, Tenant: name, Role: string(k.Role), Name: k.Name, User: string(k.User), Status: client.KeyActive,
		CreatedAt: httpapi.Timestamp(k.CreatedAt), ExpiresAt: httpapi.OptionalTimestamp(k.ExpiresAt),
	}
	switch {
	case !k.RevokedAt.IsZero():
		out.Status, out.RevokedAt = client.KeyRevoked, httpapi.Timestamp(k.RevokedAt)
	case k.Expired(now):
		out.Status = client.KeyExpired
	}
	return out
}

// noStore keeps the responses of h out of caches.
func noStore(h httpapi.Handler) httpapi.Handler {
	next := h.Serve
	h.Serve = func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		next(w, r)
	}
	return h
}

func (svc *Service) checkKeyRequest(req client.KeyCreateRequest) error {
	switch role := tenant.Role(req.Role); {
	case !role.Valid():
		return fault.New(fault.InvalidInput, "role %.20q: must be operator, member or read-only", req.Role)
	case role == tenant.RoleOperator && req.Tenant != "" && tenant.IDOf(req.Tenant) != svc.DB.Operator.ID():
		return fault.New(fault.InvalidInput, "an operator key manages every tenant and belongs to tenant %s; omit the tenant", string(svc.DB.Operator))
	case role != tenant.RoleOperator && req.Tenant == "":
		return fault.New(fault.InvalidInput, "tenant: required for a %s key (--tenant)", role)
	case role == tenant.RoleReadOnly && req.Admin:
		return fault.New(fault.InvalidInput, "admin: a read-only key cannot be an administrator's")
	case tenant.UserID(req.User).IsSSO():
		return fault.New(fault.InvalidInput, "user: %s gets keys only by single sign-on", req.User)
	case req.ExpiresIn < 0 || req.ExpiresIn > int64(maxKeyLifetime/time.Second):
		return fault.New(fault.InvalidInput, "expires_in_seconds: must be 0 (never) to 100 years")
	}
	return cmp.Or(spec.CheckRequestID(req.RequestID), checkText("name", req.Name), checkText("user", req.User))
}

func checkText(field, text string) error {
	if len(text) > maxKeyText || strings.ContainsFunc(text, unicode.IsControl) {
		return fault.New(fault.InvalidInput, "%s: must have at most %d bytes and no control characters", field, maxKeyText)
	}
	return nil
}

func (svc *Service) serveKeyCreate(r *http.Request, req client.KeyCreateRequest) (resp client.KeyResponse, err error) {
	if auth.PrincipalOf(r.Context()).Person != "" { // the new key would outlast the person's access, and not name them
		return resp, &fault.Error{
			Code: fault.PermissionDenied, Message: "a key from single sign-on cannot create keys",
			Remedy: "use auth.api_key, or an operator key from `paddock key create`",
		}
	}
	req.Role = cmp.Or(req.Role, client.RoleMember)
	if err := svc.checkKeyRequest(req); err != nil {
		return resp, err
	}
	var key client.Key
	err = svc.DB.Update(r.Context(), func(tx *store.Tx) (err error) {
		key, err = svc.createKey(r.Context(), tx, req)
		return err
	})
	return client.KeyResponse{Envelope: httpapi.OK(r, req.RequestID), Key: &key}, err
}

func (svc *Service) createKey(ctx context.Context, tx *store.Tx, req client.KeyCreateRequest) (client.Key, error) {
	t, err := svc.byName(ctx, tx, cmp.Or(req.Tenant, string(svc.DB.Operator)))
	if err == nil && t.ID == svc.DB.Operator.ID() {
		err = svc.ensureOperatorRecord(ctx, tx)
	}
	if err != nil {
		return client.Key{}, err
	}
	secret := auth.NewKey()
	k := tenant.Key{ID: auth.KeyID(secret), Tenant: svc.DB.Operator.OwnerOf(string(t.ID)), Role: tenant.Role(req.Role), Name: req.Name, CreatedAt: tx.Now}
	k.User = tenant.UserID(cmp.Or(req.User, k.ID))
	if req.ExpiresIn > 0 {
		k.ExpiresAt = tx.Now.Add(time.Duration(req.ExpiresIn) * time.Second)
	}
	if err := tenantdb.AddKey(ctx, tx, k, secret); err != nil {
		return client.Key{}, err
	}
	admin := req.Admin || k.Role == tenant.RoleOperator
	if err := tenantdb.AddMember(ctx, tx, t.ID, k.User, admin); err != nil {
		return client.Key{}, err
	}
	out := viewKey(k, t.Slug, tx.Now)
	out.Secret = secret
	return out, audit.Record(ctx, tx, audit.ActionKeyCreate, k.ID,
		"tenant", t.Slug, "role", req.Role, "name", k.Name, "user", req.User, "admin", strconv.FormatBool(admin), "expires_at", out.ExpiresAt)
}

// ensureOperatorRecord creates the operator's tenant as the cloud role does when it first starts.
func (svc *Service) ensureOperatorRecord(ctx context.Context, tx *store.Tx) error {
	if _, err := tenantdb.Get(ctx, tx, svc.DB.Operator.ID()); !errors.Is(err, fault.TenantNotFound) {
		return err
	}
	if _, err := tenantdb.Add(ctx, tx, string(svc.DB.Operator), string(svc.DB.Operator)); err != nil {
		return err
	}
	return tenantdb.AddMember(ctx, tx, svc.DB.Operator.ID(), tenant.UserID(svc.OperatorUser), true)
}

func (svc *Service) serveKeyList(r *http.Request) (resp client.KeyListResponse, err error) {
	limit, err := httpapi.ParseLimit(r)
	cursor := r.URL.Query().Get("cursor")
	if cursor != "" && !keyIDForm.MatchString(cursor) {
		err = httpapi.ErrCursor
	}
	if err != nil {
		return resp, err
	}
	resp.Envelope = httpapi.OK(r, "")
	resp.Data, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]client.Key, error) {
		return svc.listKeys(r.Context(), tx, r.URL.Query().Get("tenant"), cursor, limit+1)
	})
	if len(resp.Data) > limit {
		resp.Data, resp.Next = resp.Data[:limit], resp.Data[limit-1].ID
	}
	return resp, err
}

func (svc *Service) listKeys(ctx context.Context, tx *store.Tx, name, after string, limit int) ([]client.Key, error) {
	var owner *string
	if name != "" {
		t, err := svc.byName(ctx, tx, name)
		if err != nil {
			return nil, err
		}
		owner = new(svc.DB.Operator.OwnerOf(string(t.ID)))
	}
	keys, err := tenantdb.ListKeys(ctx, tx, owner, after, limit)
	if err != nil {
		return nil, err
	}
	views, slugs := []client.Key{}, map[string]string{}
	for _, k := range keys {
		if slugs[k.Tenant] == "" {
			t, err := svc.DB.TenantOf(ctx, tx, k.Tenant)
			if err != nil {
				return nil, err
			}
			slugs[k.Tenant] = t.Slug
		}
		views = append(views, viewKey(k, slugs[k.Tenant], tx.Now))
	}
	return views, nil
}

func (svc *Service) serveKeyRevoke(r *http.Request, req client.KeyRevokeRequest) (resp client.KeyResponse, err error) {
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return resp, err
	}
	if !keyIDForm.MatchString(req.ID) { // not quoted: it may be the secret
		return resp, &fault.Error{Code: fault.InvalidInput, Message: "id: must be key- and 12 hex digits", Remedy: "take the ID from `paddock key list`"}
	}
	ctx := r.Context()
	var key client.Key
	err = svc.DB.Update(ctx, func(tx *store.Tx) error {
		k, changed, err := tenantdb.RevokeKey(ctx, tx, req.ID)
		if err != nil {
			return err
		}
		if resp.WebhookIDs, err = eventdb.WebhooksOfKey(ctx, tx, k.ID); err != nil {
			return err
		}
		t, err := svc.DB.TenantOf(ctx, tx, k.Tenant)
		if key = viewKey(k, t.Slug, tx.Now); err != nil || !changed {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionKeyRevoke, k.ID, "tenant", t.Slug, "webhooks", strings.Join(resp.WebhookIDs, ","))
	})
	resp.Envelope, resp.Key = httpapi.OK(r, req.RequestID), &key
	for _, id := range resp.WebhookIDs {
		resp.Warnings = append(resp.Warnings, fmt.Sprintf("%s made webhook %s, which remains: run `paddock webhook delete %[2]s`, or disable the user %q", key.ID, id, key.User))
	}
	return resp, err
}
