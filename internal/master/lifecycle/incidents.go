package lifecycle

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// A host notices most incidents, and keeps a list of its own. The master merges that list into the database when
// a client requests it, when a report of the sandbox shows that it has changed, and before the host gives the sandbox up.

// serveIncidents returns a sandbox's list, with all that its host has noticed until now.
func (svc *Service) serveIncidents(r *http.Request) (resp client.IncidentsResponse, err error) {
	ctx, id, strict := r.Context(), r.URL.Query().Get("sandbox_id"), r.URL.Query().Get("strict") == "true"
	if err := spec.CheckSandboxID(id); err != nil {
		return resp, err
	}
	var s sandbox.Sandbox
	var stored sandboxdb.Incidents
	var now time.Time
	err = svc.DB.View(ctx, func(tx *store.Tx) (err error) {
		now = tx.Now
		if s, err = sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id)); err == nil {
			stored, err = sandboxdb.GetIncidents(ctx, tx, s.ID)
		}
		return err
	})
	if err != nil {
		return resp, err
	}
	if s.HostID != "" && s.State != sandbox.Terminated {
		wait := inspectTimeout
		if strict {
			wait = hostconn.CallTimeout
		}
		answer, err := svc.askForIncidents(ctx, s, wait)
		switch {
		case err != nil && strict:
			return resp, svc.Hosts.HintRetry(ctx, id, err)
		case err != nil:
			stored.Incomplete = cmp.Or(stored.Incomplete, "its host does not respond")
		case !isEmpty(answer.GetIncidents()):
			more := incidentsOf(s, s.HostID, answer.GetIncidents())
			stored.Incomplete = cmp.Or(stored.Incomplete, more.Incomplete)
			for _, i := range more.List {
				stored.Merge(i)
			}
			// The answer must not depend on the database, whose disk may be the full one. The host keeps its list.
			svc.warnUnkept(ctx, s.ID, svc.keepIncidents(ctx, s.ID, s.HostID, answer.GetIncidents()))
		}
		if answer.GetNow() != nil {
			now = answer.GetNow().AsTime()
		}
	}
	resp.Envelope = httpapi.OK(r, "")
	resp.Incidents = client.Incidents{List: []client.Incident{}, Incomplete: stored.Incomplete, Now: preciseTime(now)}
	for _, i := range stored.List {
		resp.List = append(resp.List, client.Incident{
			Kind: string(i.Kind), Subject: i.Subject, Detail: i.Detail, Count: i.Count, FirstAt: preciseTime(i.FirstAt), LastAt: preciseTime(i.LastAt),
		})
	}
	return resp, nil
}

// preciseTime has milliseconds, because a harness compares these times with the start of its tests.
func preciseTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// isEmpty is false for a list that is missing, because nothing is then known.
func isEmpty(reported *hostpb.Incidents) bool {
	return reported != nil && len(reported.GetList()) == 0 && reported.GetIncomplete() == ""
}

// askForIncidents returns an answer without a list if the host keeps none.
func (svc *Service) askForIncidents(ctx context.Context, s sandbox.Sandbox, wait time.Duration) (*hostpb.GetIncidentsResponse, error) {
	conn, err := svc.Hosts.ClientByID(ctx, s.HostID)
	if err != nil {
		return nil, err
	}
	bounded, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	answer, err := conn.GetIncidents(bounded, &hostpb.GetIncidentsRequest{SandboxId: string(s.ID)})
	if status.Code(err) == codes.Unimplemented {
		return &hostpb.GetIncidentsResponse{}, nil
	}
	return answer, hostconn.Error(ctx, err, s.HostID)
}

// followIncidents stores the list of the host that has sent a report of s, if that list has changed.
// A failure must not hold up the sandbox, and the host keeps its list for the next attempt.
func (svc *Service) followIncidents(ctx context.Context, s sandbox.Sandbox, reported *hostpb.Sandbox) {
	if reported.GetIncidentRevision() == 0 {
		return
	}
	stored, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (sandboxdb.Incidents, error) { return sandboxdb.GetIncidents(ctx, tx, s.ID) })
	if err == nil && (stored.Host != s.HostID || stored.HostRevision != reported.GetIncidentRevision()) {
		var answer *hostpb.GetIncidentsResponse
		if answer, err = svc.askForIncidents(ctx, s, hostconn.CallTimeout); err == nil {
			err = svc.keepIncidents(ctx, s.ID, s.HostID, answer.GetIncidents())
		}
	}
	svc.warnUnkept(ctx, s.ID, err)
}

func (svc *Service) warnUnkept(ctx context.Context, id sandbox.ID, err error) {
	if err != nil && ctx.Err() == nil {
		svc.Log.WarnContext(ctx, "failed to store the incidents of a sandbox", slog.String("sandbox_id", string(id)), slog.String("error", err.Error()))
	}
}

// keepLastIncidents stores the list with which a host has confirmed a delete.
func (svc *Service) keepLastIncidents(ctx context.Context, id sandbox.ID, from host.ID, resp *hostpb.DeleteSandboxResponse) error {
	if reported := resp.GetIncidents(); isEmpty(reported) || reported == nil && !resp.GetExisted() {
		return nil
	}
	err := svc.keepIncidents(ctx, id, from, resp.GetIncidents())
	return ignore.Error(err, fault.SandboxNotFound) // An orphan and the trial of a template have no row.
}

// keepIncidents merges a host's list into the database.
func (svc *Service) keepIncidents(ctx context.Context, id sandbox.ID, from host.ID, reported *hostpb.Incidents) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return err
		}
		return sandboxdb.MergeIncidents(ctx, tx, s, incidentsOf(s, from, reported))
	})
}

// incidentsOf returns a host's list without the limits that the sandbox's caller has chosen.
func incidentsOf(s sandbox.Sandbox, from host.ID, reported *hostpb.Incidents) sandboxdb.Incidents {
	var all sandbox.Incidents
	all.Incomplete = httpapi.Clip(reported.GetIncomplete())
	if reported == nil {
		all.Incomplete = "its host runs a release that records no incidents"
	}
	for _, i := range reported.GetList() {
		all.Add(sandbox.Incident{
			Kind: sandbox.IncidentKind(fault.Clip(i.GetKind(), 64)), Subject: i.GetSubject(), Detail: i.GetDetail(), Count: i.GetCount(),
			FirstAt: i.GetFirstAt().AsTime(), LastAt: i.GetLastAt().AsTime(),
		})
	}
	l, chosen := sandboxdb.Incidents{Incidents: all, Host: from, HostRevision: all.Revision()}, chosenLimits(s)
	l.List = slices.DeleteFunc(l.List, func(i sandbox.Incident) bool { return chosen[i.Kind] })
	return l
}

// chosenLimits says which limits the create of s has stated, without marking them as its client's defaults.
func chosenLimits(s sandbox.Sandbox) map[sandbox.IncidentKind]bool {
	var req client.SandboxCreateRequest
	if json.Unmarshal(s.Request, &req) != nil {
		return nil
	}
	var size client.ResourceSpec
	if len(req.Containers) > 0 && req.Containers[0].Resources != nil {
		size = *req.Containers[0].Resources
	}
	return map[sandbox.IncidentKind]bool{
		sandbox.IncidentMemoryLimit: size.Mem != "" && !size.DefaultMem,
		sandbox.IncidentDiskLimit:   req.WritableLayerSize != "" && !size.DefaultDisk,
	}
}
