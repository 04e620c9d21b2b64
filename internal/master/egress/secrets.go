package egress

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const maxBindings = 32 // domains, and headers, of one secret

// defaultHeaders limit a bound secret, because a member could pick a header that the server echoes, such as Origin.
var defaultHeaders = []string{"Authorization", "X-Api-Key"} // sorted

func view(s tenant.Secret) client.Secret {
	return client.Secret{
		SecretID: s.ID, Name: s.Name, Version: s.Version, Domains: s.Domains, Headers: s.Headers, Metadata: s.Metadata,
		CreatedAt: httpapi.Timestamp(s.CreatedAt), UpdatedAt: httpapi.Timestamp(s.UpdatedAt),
	}
}

func (svc *Service) serveSet(r *http.Request, req client.SecretSetRequest) (resp client.SecretResponse, err error) {
	if err := normalizeSet(&req); err != nil {
		return resp, err
	}
	ctx := r.Context()
	owner := auth.PrincipalOf(ctx).Tenant
	keys, err := svc.tenantKeys(ctx, owner)
	if err != nil {
		return resp, err
	}
	var s tenant.Secret
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = nextVersion(ctx, tx, owner, req); err != nil {
			return err
		}
		s.Sealed = keys[0].Seal(req.Value, secretBinding(s))
		if err := secretdb.Put(ctx, tx, s); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionSecretSet, s.Name, "version", strconv.FormatInt(s.Version, 10),
			"domains", strings.Join(s.Domains, ","), "headers", strings.Join(s.Headers, ","))
	})
	if err != nil {
		return resp, err
	}
	return client.SecretResponse{Envelope: httpapi.OK(r, "", svc.push(ctx, s)...), Secret: new(view(s))}, nil
}

func normalizeSet(req *client.SecretSetRequest) (err error) {
	if req.Name, err = tenant.ParseSecretRef(req.Name); err != nil {
		return err
	}
	switch {
	case max(len(req.Domains), len(req.Headers)) > maxBindings:
		return fault.New(fault.InvalidInput, "a secret has at most %d domains, and as many headers", maxBindings)
	case len(req.Domains) == 0 && len(req.Headers) > 0:
		return fault.New(fault.InvalidInput, "a secret with headers needs domains too")
	}
	for i, s := range req.Headers {
		var ok bool
		if req.Headers[i], ok = netpolicy.ParseHeader(s); !ok {
			return fault.New(fault.InvalidInput, "headers must be names, such as X-Api-Key, or ?key for a query parameter")
		}
	}
	for i, s := range req.Domains {
		d, ok := netpolicy.ParseDomain(s)
		if !ok {
			return fault.New(fault.InvalidInput, "domain %.253q: must be a name such as example.com or *.example.com", s)
		}
		req.Domains[i] = string(d)
	}
	slices.Sort(req.Domains)
	req.Domains = slices.Compact(req.Domains)
	if req.Metadata != nil {
		err = tenant.CheckSecretMetadata(*req.Metadata)
	}
	return cmp.Or(err, tenant.CheckSecretValue(req.Value))
}

// nextVersion locks a tenant's secrets and returns the one that req describes, without its value.
func nextVersion(ctx context.Context, tx *store.Tx, owner string, req client.SecretSetRequest) (s tenant.Secret, _ error) {
	if err := secretdb.Advance(ctx, tx, owner); err != nil {
		return s, err
	}
	a, err := secretdb.GetAuthority(ctx, tx, owner)
	if err != nil || a.SecretsVersion == 0 {
		return s, cmp.Or(err, errTenantDeleted)
	}
	now := time.UnixMicro(a.SecretsVersion) // With this time, Refresh can compare UpdatedAt with a host's version.
	s, err = secretdb.Get(ctx, tx, owner, req.Name)
	switch {
	case errors.Is(err, fault.SecretNotFound) && (req.Exists == nil || !*req.Exists):
		s = tenant.Secret{Owner: owner, ID: id.New(tenant.SecretIDPrefix), Name: req.Name, CreatedAt: now}
		err = checkNew(ctx, tx, owner, req.Name)
	case err != nil:
	case req.Exists != nil && !*req.Exists:
		err = fault.New(fault.AlreadyExists, "secret %s already exists", s.Name)
	case len(s.Domains) > 0 && len(req.Domains) == 0:
		// If a new value inherited the binding, a member could replace the secret by an unbound one and
		// wait for the next rotation.
		err = &fault.Error{
			Code:    fault.SecretBound,
			Message: "secret " + s.Name + " is bound to " + strings.Join(s.Domains, ", ") + ", so its new value needs domains too",
			Remedy:  "pass --domain to `paddock secret set`, or delete the secret first",
		}
	case len(s.Headers) > 0 && len(req.Headers) == 0 && !slices.Equal(slices.Sorted(slices.Values(s.Headers)), defaultHeaders):
		err = &fault.Error{
			Code: fault.SecretBound, Message: "secret " + s.Name + " is bound to the headers " +
				strings.Join(s.Headers, ", ") + ", so its new value needs headers too",
			Remedy: "pass --header to `paddock secret set`, or delete the secret first",
		}
	}
	if len(req.Domains) > 0 && len(req.Headers) == 0 {
		req.Headers = defaultHeaders
	}
	s.Version++
	s.Domains = req.Domains
	s.Headers = req.Headers
	s.UpdatedAt = now
	if req.Metadata != nil {
		s.Metadata = *req.Metadata
	}
	return s, err
}

func checkNew(ctx context.Context, tx *store.Tx, owner, name string) error {
	if strings.HasPrefix(name, tenant.SecretIDPrefix) {
		return fault.New(fault.InvalidInput, "a secret's name cannot start with %s, as IDs do", tenant.SecretIDPrefix)
	}
	n, err := secretdb.Count(ctx, tx, owner)
	if err == nil && n >= tenant.MaxSecrets {
		return fault.New(fault.SecretLimitReached, "a tenant can have at most %d secrets", tenant.MaxSecrets)
	}
	return err
}

func find(ctx context.Context, tx *store.Tx, given string) (tenant.Secret, error) {
	ref, err := tenant.ParseSecretRef(given)
	if err != nil {
		return tenant.Secret{}, err
	}
	return secretdb.Get(ctx, tx, auth.PrincipalOf(ctx).Tenant, ref)
}

func (svc *Service) serveGet(r *http.Request) (client.SecretResponse, error) {
	s, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) (tenant.Secret, error) {
		return find(r.Context(), tx, r.URL.Query().Get("name"))
	})
	return client.SecretResponse{Envelope: httpapi.OK(r, ""), Secret: new(view(s))}, err
}

func (svc *Service) serveList(r *http.Request) (client.SecretListResponse, error) {
	resp := client.SecretListResponse{Envelope: httpapi.OK(r, ""), Data: []client.Secret{}}
	limit, err := httpapi.ParseLimit(r)
	ctx, cursor := r.Context(), r.URL.Query().Get("cursor")
	if _, bad := tenant.ParseSecretRef(cursor); bad != nil && cursor != "" {
		err = httpapi.ErrCursor
	}
	if err != nil {
		return resp, err
	}
	list, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]tenant.Secret, error) {
		return secretdb.List(ctx, tx, auth.PrincipalOf(ctx).Tenant, cursor, limit+1)
	})
	if len(list) > limit {
		list, resp.Next = list[:limit], list[limit-1].Name
	}
	for _, s := range list {
		resp.Data = append(resp.Data, view(s))
	}
	return resp, err
}

func (svc *Service) serveDelete(r *http.Request, req client.SecretDeleteRequest) (resp client.Envelope, err error) {
	ctx := r.Context()
	var s tenant.Secret
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if s, err = find(ctx, tx, req.Name); err != nil {
			return err
		}
		if err := secretdb.Advance(ctx, tx, s.Owner); err != nil {
			return err
		}
		if err := secretdb.Delete(ctx, tx, s.Owner, s.Name); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionSecretDelete, s.Name)
	})
	if err != nil {
		return resp, err
	}
	return httpapi.OK(r, "", svc.push(ctx, s)...), nil
}
