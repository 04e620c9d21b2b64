package webhooks

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/events"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

const (
	maxWebhooks = 16 // of one tenant
	maxURL      = 2048
	maxText     = 256 // of a name or a secret
)

// Routes returns the routes of webhooks.
func (svc *Service) Routes() []httpapi.Route {
	const one = roleapi.PathWebhooks + "/{webhook_id}"
	since, until := httpapi.Query("since", "filter by earliest time, in RFC 3339"), httpapi.Query("until", "omit attempts at or after this time")
	return httpapi.Tagged("events",
		httpapi.Write.Route("POST", roleapi.PathWebhooks, "Add a webhook.", httpapi.JSON(httpapi.Strict, svc.serveCreate)),
		httpapi.Read.Route("GET", roleapi.PathWebhooks, "List the tenant's webhooks; for an operator key, those of all tenants.", httpapi.NoBody(svc.serveList)),
		httpapi.Read.Route("GET", one, "Get a webhook.", httpapi.NoBody(svc.serveGet)),
		httpapi.Write.Route("POST", one, "Change a webhook.", httpapi.JSON(httpapi.Strict, svc.serveUpdate)),
		httpapi.Write.Route("DELETE", one, "Delete a webhook.", httpapi.NoBody(svc.serveDelete)),
		httpapi.Read.Route("GET", one+"/deliveries", "List a webhook's delivery attempts, newest first.", httpapi.NoBody(svc.serveDeliveries),
			httpapi.Query("result", "filter by success or failed"), events.TypeParam, since, until,
			httpapi.Boolean("oldest_first", "true: reverse the order"), httpapi.LimitParam, httpapi.CursorParam),
		httpapi.Read.Route("GET", one+"/stats", "Sum up a webhook's delivery attempts by hour.", httpapi.NoBody(svc.serveStats), since, until),
		httpapi.Write.Route("POST", one+"/redeliver", "Send an event to a webhook again.", httpapi.JSON(httpapi.Strict, svc.serveRedeliver)),
		httpapi.Write.Route("POST", one+"/test", "Send a test event to a webhook, and report the response.", httpapi.NoBody(svc.serveTest)),
	)
}

// visible hides the webhooks for all tenants from the other keys of the operator's tenant.
func visible(ctx context.Context, h eventdb.Webhook) bool {
	p := auth.PrincipalOf(ctx)
	return p.IsOperator() || h.Owner == p.Tenant && !h.AllTenants
}

// find returns the webhook that a request's path names.
func find(r *http.Request, tx *store.Tx) (eventdb.Webhook, error) {
	id := r.PathValue("webhook_id")
	if isID(id) {
		if h, found, err := eventdb.LockWebhook(r.Context(), tx, id); err != nil || found && visible(r.Context(), h) {
			return h, err
		}
	}
	return eventdb.Webhook{}, fault.New(fault.WebhookNotFound, "webhook %.64q", id)
}

func isID(given string) bool {
	id, err := uuid.Parse(given)
	return err == nil && id.String() == given
}

// originOf omits the path and the query of a URL, which may hold a token.
func originOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

func visibleURL(ctx context.Context, address string) string {
	if auth.PrincipalOf(ctx).CanWrite() {
		return address
	}
	return originOf(address)
}

func (svc *Service) view(ctx context.Context, tx *store.Tx, h eventdb.Webhook) (client.Webhook, error) {
	owner, errOwner := svc.db.TenantOf(ctx, tx, h.Owner)
	maker, errMaker := viewMaker(ctx, tx, h.Maker)
	stopped, err := suspended(ctx, tx, h.Maker)
	return client.Webhook{
		WebhookID: h.ID, TenantID: string(svc.db.Operator.IDOfOwner(h.Owner)), Name: h.Name, URL: visibleURL(ctx, h.URL), Types: h.Types,
		AllTenants: h.AllTenants, Enabled: h.Enabled, Failing: h.Failures > 0, Dropped: h.Dropped, CreatedAt: httpapi.Timestamp(h.CreatedAt),
		Tenant: owner.Slug, CreatedBy: maker, Suspended: stopped,
	}, cmp.Or(errOwner, errMaker, err)
}

func (svc *Service) respond(r *http.Request, tx *store.Tx, h eventdb.Webhook) (client.WebhookResponse, error) {
	v, err := svc.view(r.Context(), tx, h)
	return client.WebhookResponse{Envelope: httpapi.OK(r, ""), Webhook: v}, err
}

// prepare does the part of a change that precedes its transaction, and returns the encrypted secret, if any.
func (svc *Service) prepare(ctx context.Context, h eventdb.Webhook, s client.WebhookSettings) (sealed []byte, _ error) {
	if s.URL != nil {
		u, err := url.Parse(*s.URL)
		if err != nil || len(*s.URL) > maxURL || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
			return nil, fault.New(fault.InvalidInput, "url: must be an http or https URL of at most %d bytes, without a user or password", maxURL)
		}
		if err := svc.guard.CheckLiteral(proxywire.HostPort(u)); err != nil {
			return nil, err
		}
	}
	// Earlier changes must be in the log before a webhook starts at its end.
	if err := svc.feed.Publish(ctx); err != nil || s.Secret == nil {
		return nil, err
	}
	if len(*s.Secret) > maxText || len(signingKey(*s.Secret)) == 0 {
		return nil, fault.New(fault.InvalidInput, "secret: must have 1 to %d bytes, and only base64 may follow %s", maxText, secretPrefix)
	}
	return svc.secrets.SealWebhookSecret(ctx, h.Owner, h.ID, *s.Secret)
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

func hasE2BPayload(h eventdb.Webhook) bool {
	return slices.ContainsFunc(h.Types, roleapi.IsE2BEventType)
}

// apply returns h with the settings, and ends its backoff.
func (svc *Service) apply(ctx context.Context, tx *store.Tx, h eventdb.Webhook, s client.WebhookSettings) (_ eventdb.Webhook, err error) {
	if s.URL != nil { // otherwise a user could redirect a colleague's webhook, and keep its events
		if h.Maker, err = svc.callerAsMaker(ctx, tx); err != nil {
			return h, err
		}
	}
	wasEnabled := h.Enabled
	set(&h.URL, s.URL)
	set(&h.Name, s.Name)
	set(&h.Types, s.Types)
	set(&h.Enabled, s.Enabled)
	set(&h.AllTenants, s.AllTenants)
	h.DueAt = tx.Now
	switch err := events.CheckTypes(h.Types); {
	case err != nil:
		return h, err
	case !visible(ctx, h):
		return h, fault.New(fault.PermissionDenied, "all_tenants needs an operator key")
	case len(h.Name) > maxText:
		return h, fault.New(fault.InvalidInput, "name: must have at most %d bytes", maxText)
	case hasE2BPayload(h) && slices.ContainsFunc(h.Types, func(t string) bool { return !roleapi.IsE2BEventType(t) }):
		return h, fault.New(fault.InvalidInput, "types: E2B's have another payload, so they need a webhook of their own")
	case !h.AllTenants && slices.ContainsFunc(h.Types, func(t string) bool { return strings.HasPrefix(t, "host") }):
		return h, fault.New(fault.InvalidInput, "types: the events of hosts need all_tenants")
	case wasEnabled:
		return h, nil
	}
	head, err := eventdb.Head(ctx, tx)
	h.Sent = head.Seq
	return h, err
}

func auditChange(ctx context.Context, tx *store.Tx, action string, h eventdb.Webhook) error {
	return audit.Record(audit.For(ctx, h.Owner), tx, action, h.ID, "origin", originOf(h.URL), "types", strings.Join(h.Types, ","), "enabled", strconv.FormatBool(h.Enabled),
		"all_tenants", strconv.FormatBool(h.AllTenants), "created_by", cmp.Or(string(h.Maker.User), h.Maker.Name))
}

func (svc *Service) serveCreate(r *http.Request, s client.WebhookSettings) (resp client.WebhookResponse, err error) {
	ctx, generated := r.Context(), ""
	if s.URL, s.Enabled = cmp.Or(s.URL, new("")), cmp.Or(s.Enabled, new(true)); s.Secret == nil {
		generated = newSecret()
		s.Secret = &generated
	}
	blank := eventdb.Webhook{ID: uuid.New().String(), Owner: auth.PrincipalOf(ctx).Tenant}
	if blank.Sealed, err = svc.prepare(ctx, blank, s); err != nil {
		return resp, err
	}
	err = svc.db.Update(ctx, func(tx *store.Tx) error {
		h, err := svc.apply(ctx, tx, blank, s)
		if err == nil {
			err = svc.checkRoom(ctx, tx, h.Owner)
		}
		if h.CreatedAt = tx.Now; err == nil {
			err = eventdb.AddWebhook(ctx, tx, h)
		}
		if err == nil {
			resp, err = svc.respond(r, tx, h)
		}
		if err != nil {
			return err
		}
		return auditChange(ctx, tx, audit.ActionWebhookCreate, h)
	})
	resp.Webhook.Secret = generated
	return resp, err
}

// checkRoom locks a tenant, and fails unless it may have another webhook.
func (svc *Service) checkRoom(ctx context.Context, tx *store.Tx, owner string) error {
	if err := tenantdb.Lock(ctx, tx, svc.db.Operator.IDOfOwner(owner)); err != nil {
		return err
	}
	if t, err := svc.db.TenantOf(ctx, tx, owner); err != nil || t.Deleted {
		return cmp.Or(err, fault.New(fault.TenantNotFound, "tenant %s was deleted", t.Slug))
	}
	list, err := eventdb.ListWebhooks(ctx, tx, &owner)
	if len(list) >= maxWebhooks {
		return fault.New(fault.WebhookLimitReached, "a tenant can have at most %d webhooks", maxWebhooks)
	}
	return err
}

// change runs do in a transaction that has locked the request's webhook.
func (svc *Service) change(r *http.Request, do func(context.Context, *store.Tx, eventdb.Webhook) error) error {
	return svc.db.UpdateWithRetry(r.Context(), func(tx *store.Tx) error {
		h, err := find(r, tx)
		if err != nil {
			return err
		}
		return do(r.Context(), tx, h)
	})
}

func (svc *Service) serveUpdate(r *http.Request, s client.WebhookSettings) (resp client.WebhookResponse, _ error) {
	found, err := store.Read(r.Context(), svc.db, func(tx *store.Tx) (eventdb.Webhook, error) { return find(r, tx) })
	if err != nil {
		return resp, err
	}
	sealed, err := svc.prepare(r.Context(), found, s)
	if err != nil {
		return resp, err
	}
	err = svc.change(r, func(ctx context.Context, tx *store.Tx, was eventdb.Webhook) error {
		h, err := svc.apply(ctx, tx, was, s)
		switch {
		case err != nil:
			return err
		case h.AllTenants != was.AllTenants || hasE2BPayload(h) != hasE2BPayload(was): // its retries and its log depend on both
			return fault.New(fault.InvalidInput, "a webhook cannot change all_tenants, or between E2B's event types and the others: add a new one")
		case sealed != nil:
			h.Sealed = sealed
		}
		if err := eventdb.SaveWebhook(ctx, tx, h); err != nil {
			return err
		}
		if resp, err = svc.respond(r, tx, h); err != nil {
			return err
		}
		return auditChange(ctx, tx, audit.ActionWebhookUpdate, h)
	})
	return resp, err
}

func (svc *Service) serveDelete(r *http.Request) (client.Envelope, error) {
	return httpapi.OK(r, ""), svc.change(r, func(ctx context.Context, tx *store.Tx, h eventdb.Webhook) error {
		if err := eventdb.DeleteWebhook(ctx, tx, h.ID); err != nil {
			return err
		}
		return auditChange(ctx, tx, audit.ActionWebhookDelete, h)
	})
}

func (svc *Service) serveGet(r *http.Request) (client.WebhookResponse, error) {
	return store.Read(r.Context(), svc.db, func(tx *store.Tx) (client.WebhookResponse, error) {
		h, err := find(r, tx)
		if err != nil {
			return client.WebhookResponse{}, err
		}
		return svc.respond(r, tx, h)
	})
}

func (svc *Service) serveList(r *http.Request) (client.WebhookListResponse, error) {
	ctx := r.Context()
	views, err := store.Read(ctx, svc.db, func(tx *store.Tx) ([]client.Webhook, error) {
		list, err := eventdb.ListWebhooks(ctx, tx, httpapi.TenantFilter(ctx))
		list = slices.DeleteFunc(list, func(h eventdb.Webhook) bool { return !visible(ctx, h) })
		views := make([]client.Webhook, len(list))
		for i := 0; err == nil && i < len(list); i++ {
			views[i], err = svc.view(ctx, tx, list[i])
		}
		return views, err
	})
	return client.WebhookListResponse{Envelope: httpapi.OK(r, ""), Data: views}, err
}
