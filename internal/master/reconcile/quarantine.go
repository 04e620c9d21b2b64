package reconcile

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

func (rc *Reconciler) Routes() []httpapi.Route {
	return httpapi.Tagged("hosts",
		httpapi.Operator.Route("GET", roleapi.PathHostQuarantine,
			"List the sandboxes, snapshots and volumes that a host has and the database lacks.", httpapi.NoBody(rc.serveList)),
		httpapi.Operator.Route("POST", roleapi.PathHostQuarantined, "Recover a quarantined sandbox, snapshot or volume.",
			httpapi.NoBody(rc.serveRecover)),
		httpapi.Operator.Route("DELETE", roleapi.PathHostQuarantined, "Delete a quarantined sandbox, snapshot or volume.",
			httpapi.NoBody(rc.serveDelete)),
	)
}

// quarantine contains the orphans of one host that are not disposable. It is derived from the host's
// lists for each request, so it cannot be lost with the database.
type quarantine struct {
	host    host.Record
	orphans []orphan
}

func (q quarantine) find(id string) (orphan, error) {
	i := slices.IndexFunc(q.orphans, func(o orphan) bool { return o.ID == id })
	if i < 0 {
		return orphan{}, &fault.Error{
			Code: fault.NotFound, Message: fmt.Sprintf("%.128q is not quarantined on host %s", id, q.host.ID),
			Remedy: "see `paddock host quarantine list`",
		}
	}
	return q.orphans[i], nil
}

func (rc *Reconciler) survey(r *http.Request) (quarantine, error) {
	f, err := rc.DB.Host(r.Context(), host.ID(r.PathValue("node_id")))
	if err != nil {
		return quarantine{}, err
	}
	orphans, err := rc.reconcileHost(r.Context(), f)
	return quarantine{f, quarantined(orphans)}, err
}

func (rc *Reconciler) serveList(r *http.Request) (client.HostItemsResponse, error) {
	resp := client.HostItemsResponse{Envelope: httpapi.OK(r, ""), Data: []client.HostItem{}}
	q, err := rc.survey(r)
	name := rc.DB.TenantNamer(r.Context())
	for _, o := range q.orphans {
		// A recovery reports the error.
		if from, err := rc.originOf(r.Context(), q.host, o); err == nil && o.Kind != client.HostItemVolume {
			o.Tenant = name(from.Tenant)
			o.Name = from.Name
		}
		resp.Data = append(resp.Data, o.HostItem)
	}
	return resp, err
}

func (rc *Reconciler) serveRecover(r *http.Request) (client.HostItemsResponse, error) {
	return rc.resolve(r, rc.recoverOrphan)
}

func (rc *Reconciler) serveDelete(r *http.Request) (client.HostItemsResponse, error) {
	return rc.resolve(r, func(ctx context.Context, q quarantine, o orphan) ([]client.HostItem, error) {
		return []client.HostItem{o.HostItem}, rc.remove(ctx, q.host, o)
	})
}

// resolve ends the quarantine of the orphan that the request names.
func (rc *Reconciler) resolve(
	r *http.Request, do func(context.Context, quarantine, orphan) ([]client.HostItem, error),
) (resp client.HostItemsResponse, err error) {
	q, err := rc.survey(r)
	if err != nil {
		return resp, err
	}
	o, err := q.find(r.PathValue("id"))
	if err != nil {
		return resp, err
	}
	items, err := do(r.Context(), q, o)
	if err == nil {
		_, _ = rc.survey(r) // This updates the host's status, as the next sweep would.
	}
	return client.HostItemsResponse{Envelope: httpapi.OK(r, ""), Data: items}, err
}
