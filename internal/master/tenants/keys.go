package tenants

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

const (
	maxKeyText     = 200 // bytes of a key's name and of its user
	maxKeyLifetime = 100 * 365 * 24 * time.Hour
)

var keyIDForm = regexp.MustCompile(`^key-[0-9a-f]{12}$`)

func viewKey(k tenantdb.Key, tenant string, now time.Time) client.Key {
	out := client.Key{
		ID: k.ID, Tenant: tenant, Role: string(k.Role), Name: k.Name, User: k.User, Status: client.KeyActive,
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

func respondKey(w http.ResponseWriter, r *http.Request, requestID string, k client.Key, err error) {
	w.Header().Set("Cache-Control", "no-store")
	serve.Reply(w, r, client.KeyResponse{Envelope: cubeapi.OK(httpapi.ResponseID(r, requestID)), Key: &k}, err)
}

func (svc *Service) checkKeyRequest(req client.KeyCreateRequest) error {
	switch role := auth.Role(req.Role); {
	case role != auth.RoleOperator && role != auth.RoleMember && role != auth.RoleReadOnly:
		return fault.New(fault.InvalidInput, "role %.20q: must be operator, member or read-only", req.Role)
	case role == auth.RoleOperator && req.Tenant != "" && idOf(req.Tenant) != svc.operatorID:
		return fault.New(fault.InvalidInput, "an operator key manages every tenant and belongs to tenant %s; omit the tenant", svc.OperatorTenant)
	case role != auth.RoleOperator && req.Tenant == "":
		return fault.New(fault.InvalidInput, "tenant: required for a %s key (--tenant)", role)
	case role == auth.RoleReadOnly && req.Admin:
		return fault.New(fault.InvalidInput, "admin: a read-only key cannot be an administrator's")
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

func (svc *Service) serveKeyCreate(w http.ResponseWriter, r *http.Request) {
	var req client.KeyCreateRequest
	err := readRequest(r, &req)
	if req.Role = cmp.Or(req.Role, client.RoleMember); err == nil {
		err = svc.checkKeyRequest(req)
	}
	var key client.Key
	if err == nil {
		err = svc.DB.Update(r.Context(), func(tx *store.Tx) (err error) {
			key, err = svc.createKey(r.Context(), tx, req)
			return err
		})
	}
	respondKey(w, r, req.RequestID, key, err)
}

func (svc *Service) createKey(ctx context.Context, tx *store.Tx, req client.KeyCreateRequest) (client.Key, error) {
	t, err := svc.byName(ctx, tx, cmp.Or(req.Tenant, svc.OperatorTenant))
	if err == nil && t.ID == svc.operatorID {
		err = svc.ensureOperatorRecord(ctx, tx)
	}
	if err != nil {
		return client.Key{}, err
	}
	secret := auth.NewKey()
	k := tenantdb.Key{ID: auth.KeyID(secret), Tenant: svc.owner(t.ID), Role: auth.Role(req.Role), Name: req.Name, CreatedAt: tx.Now}
	k.User = cmp.Or(req.User, k.ID)
	if req.ExpiresIn > 0 {
		k.ExpiresAt = tx.Now.Add(time.Duration(req.ExpiresIn) * time.Second)
	}
	if err := tenantdb.AddKey(ctx, tx, k, secret); err != nil {
		return client.Key{}, err
	}
	admin := req.Admin || k.Role == auth.RoleOperator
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
	if _, err := tenantdb.Get(ctx, tx, svc.operatorID); !errors.Is(err, fault.TenantNotFound) {
		return err
	}
	if _, err := tenantdb.Add(ctx, tx, svc.OperatorTenant); err != nil {
		return err
	}
	return tenantdb.AddMember(ctx, tx, svc.operatorID, svc.OperatorUser, true)
}

func (svc *Service) serveKeyList(w http.ResponseWriter, r *http.Request) {
	limit, err := httpapi.ParseLimit(r)
	cursor := r.URL.Query().Get("cursor")
	if cursor != "" && !keyIDForm.MatchString(cursor) {
		err = errCursor
	}
	resp := client.KeyListResponse{Envelope: cubeapi.OK(httpapi.RequestID(r))}
	if err == nil {
		resp.Data, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]client.Key, error) {
			return svc.listKeys(r.Context(), tx, r.URL.Query().Get("tenant"), cursor, limit+1)
		})
	}
	if len(resp.Data) > limit {
		resp.Data, resp.Next = resp.Data[:limit], resp.Data[limit-1].ID
	}
	serve.Reply(w, r, resp, err)
}

func (svc *Service) listKeys(ctx context.Context, tx *store.Tx, tenant, after string, limit int) ([]client.Key, error) {
	var owner *string
	if tenant != "" {
		t, err := svc.byName(ctx, tx, tenant)
		if err != nil {
			return nil, err
		}
		owner = new(svc.owner(t.ID))
	}
	keys, err := tenantdb.ListKeys(ctx, tx, owner, after, limit)
	if err != nil {
		return nil, err
	}
	views, slugs := []client.Key{}, map[string]string{}
	for _, k := range keys {
		if slugs[k.Tenant] == "" {
			t, err := svc.byOwner(ctx, tx, k.Tenant)
			if err != nil {
				return nil, err
			}
			slugs[k.Tenant] = t.Slug
		}
		views = append(views, viewKey(k, slugs[k.Tenant], tx.Now))
	}
	return views, nil
}

func (svc *Service) serveKeyRevoke(w http.ResponseWriter, r *http.Request) {
	var req client.KeyRevokeRequest
	err := readRequest(r, &req)
	if err == nil {
		err = spec.CheckRequestID(req.RequestID)
	}
	if err == nil && !keyIDForm.MatchString(req.ID) { // not quoted: it may be the secret
		err = &fault.Error{Code: fault.InvalidInput, Message: "id: must be key- and 12 hex digits", Remedy: "take the ID from `paddock key list`"}
	}
	var key client.Key
	if ctx := r.Context(); err == nil {
		err = svc.DB.Update(ctx, func(tx *store.Tx) error {
			k, changed, err := tenantdb.RevokeKey(ctx, tx, req.ID)
			if err != nil {
				return err
			}
			t, err := svc.byOwner(ctx, tx, k.Tenant)
			if key = viewKey(k, t.Slug, tx.Now); err != nil || !changed {
				return err
			}
			return audit.Record(ctx, tx, audit.ActionKeyRevoke, k.ID, "tenant", t.Slug)
		})
	}
	respondKey(w, r, req.RequestID, key, err)
}
