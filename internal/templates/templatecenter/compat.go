package templatecenter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// compatPage is how many templates are read at a time.
const compatPage = 500

// recordGuestVersion records which guest an artifact contains. If that fails, the artifact remains usable
// and its version is unknown.
func (c *Center) recordGuestVersion(ctx context.Context, id template.ArtifactID, guest string) {
	err := c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.PutVersion(ctx, tx, id, guest) })
	if err != nil && ctx.Err() == nil {
		c.log.WarnContext(ctx, "failed to record the artifact's guest version", slog.String("artifact_id", string(id)), logs.Err(err))
	}
}

// currentGuest returns the SHA-256 of the guest that new builds inject.
func (c *Center) currentGuest() (string, error) {
	f, err := os.Open(c.cfg.TemplateCenter.GuestBinary)
	if err != nil {
		return "", fault.Wrap(fault.ToolMissing, err, "templatecenter.guest_binary %s", c.cfg.TemplateCenter.GuestBinary)
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", fault.Wrap(fault.ToolMissing, err, "templatecenter.guest_binary %s", c.cfg.TemplateCenter.GuestBinary)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

func (c *Center) serveCompat(w http.ResponseWriter, r *http.Request) {
	resp := client.CompatResponse{Envelope: roleapi.OK(logs.RequestID(r.Context()))}
	guest, err := c.currentGuest()
	if err == nil {
		err = c.db.View(r.Context(), func(tx *store.Tx) (err error) {
			resp.Data, err = c.compat(r.Context(), tx, guest)
			return err
		})
	}
	serve.Reply(w, r, resp, err)
}

var usable = []template.State{template.Ready, template.PartiallyReady}

// compat compares the guest that a start of each usable template would get on each host with the current one.
func (c *Center) compat(ctx context.Context, tx *store.Tx, guest string) (client.CompatReport, error) {
	report := client.CompatReport{Templates: []client.CompatTemplate{}}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return report, err
	}
	healthy := func(f host.Record) bool {
		return host.HealthOf(f, tx.Now, c.cfg.Master.HostStaleAfter) == host.Healthy
	}
	affected := map[host.ID]bool{}
	f := templatedb.Filter{States: usable, NotImage: template.BuildSandboxImage, Limit: compatPage} // builds replace those by themselves
	for {
		list, err := templatedb.PageOfDefinitions(ctx, tx, f)
		if err != nil {
			return report, err
		}
		ids := make([]template.ArtifactID, 0, len(list))
		for _, d := range list {
			ids = append(ids, d.ArtifactID)
			f.After = templatedb.Cursor{At: d.CreatedAt, ID: string(d.ID)}
		}
		bound, err := templatedb.Versions(ctx, tx, ids)
		if err != nil {
			return report, err
		}
		for _, d := range list {
			replicas, err := templatedb.ListReplicas(ctx, tx, d.ID)
			if err != nil {
				return report, err
			}
			replaced, err := templatedb.UsesHostGuest(ctx, tx, d)
			if err != nil {
				return report, err
			}
			guestOn := func(h host.Record) string {
				if replaced && h.Guest != "" {
					return h.Guest
				}
				return bound[d.ArtifactID]
			}
			entry := compareReplicas(d, replicas, hosts, healthy, guestOn, guest)
			addToSummary(&report.Summary, entry, affected)
			report.Templates = append(report.Templates, entry)
		}
		if len(list) < compatPage {
			report.Summary.AffectedNodes = len(affected)
			return report, nil
		}
	}
}

func compareReplicas(d template.Definition, replicas []template.Replica, hosts []host.Record, healthy func(host.Record) bool, guestOn func(host.Record) string, guest string) client.CompatTemplate {
	entry := client.CompatTemplate{TemplateID: string(d.ID), InstanceType: d.InstanceType, Overall: client.CompatOK, Nodes: []client.CompatNode{}}
	for _, h := range hosts {
		n := client.CompatNode{NodeID: string(h.ID), NodeIP: h.IP, CurrentGuestVersion: guest, CurrentAgentVersion: h.Version}
		ready := slices.ContainsFunc(replicas, func(p template.Replica) bool { return p.HostID == h.ID && p.State == template.ReplicaReady })
		ready = ready || d.OnDemand && h.InstanceType == d.InstanceType // it needs no replica
		switch bound := guestOn(h); {
		case !ready && h.InstanceType == d.InstanceType && healthy(h):
			n.CompatStatus = client.CompatMissing
		case !ready:
			continue // the host cannot serve this template
		case bound == "":
			n.CompatStatus = client.CompatUnknown
		case bound == guest:
			n.CompatStatus, n.BoundGuestVersion = client.CompatOK, bound
		default:
			n.CompatStatus, n.BoundGuestVersion = client.CompatStale, bound
		}
		if n.CompatStatus == client.CompatStale || entry.Overall == client.CompatOK {
			entry.Overall = n.CompatStatus
		}
		entry.Nodes = append(entry.Nodes, n)
	}
	return entry
}

func addToSummary(s *client.CompatSummary, entry client.CompatTemplate, affected map[host.ID]bool) {
	if entry.Overall == client.CompatStale {
		s.StaleTemplates++
	}
	for _, n := range entry.Nodes {
		switch n.CompatStatus {
		case client.CompatStale:
			s.StaleReplicas++
			affected[host.ID(n.NodeID)] = true
		case client.CompatMissing:
			s.MissingReplicas++
		case client.CompatUnknown:
			s.UnknownReplicas++
		}
	}
}

func (c *Center) serveCompatAction(w http.ResponseWriter, r *http.Request) {
	var req client.CompatRequest
	resp := client.CompatActionResponse{Envelope: roleapi.OK(logs.RequestID(r.Context()))}
	err := serve.ReadJSON(r, maxBody, &req)
	if err == nil {
		resp.Updated, err = c.runCompatAction(r.Context(), req)
	}
	resp.RequestID = cmp.Or(req.RequestID, resp.RequestID)
	serve.Reply(w, r, resp, err)
}

func (c *Center) runCompatAction(ctx context.Context, req client.CompatRequest) (updated int, err error) {
	switch req.Action {
	case client.CompatRescan:
		if len(req.NodeIDs) == 0 && !req.AllNodes {
			return 0, fault.New(fault.InvalidInput, "a rescan needs node_ids or all_nodes")
		}
		return 0, c.db.View(ctx, func(tx *store.Tx) error {
			for _, id := range req.NodeIDs {
				if _, err := sandboxdb.GetHost(ctx, tx, host.ID(id)); err != nil {
					return err
				}
			}
			return nil
		})
	case client.CompatAdopt:
		if req.TemplateID == "" {
			return 0, fault.New(fault.InvalidInput, "template_id is missing")
		}
		guest, err := c.currentGuest()
		if err != nil {
			return 0, err
		}
		err = c.db.Update(ctx, func(tx *store.Tx) (err error) {
			updated, err = adopt(ctx, tx, req.TemplateID, guest)
			return err
		})
		return updated, err
	}
	return 0, fault.New(fault.InvalidInput, "action %.40q: must be %s or %s", req.Action, client.CompatRescan, client.CompatAdopt)
}

// adopt records guest as the version of a template that has none, and returns the number of ready replicas
// affected.
func adopt(ctx context.Context, tx *store.Tx, name, guest string) (int, error) {
	d, err := templatedb.Resolve(ctx, tx, tenant.OperatorOwner, name)
	if err != nil {
		return 0, err
	}
	known, err := templatedb.Versions(ctx, tx, []template.ArtifactID{d.ArtifactID})
	if err != nil || known[d.ArtifactID] != "" || d.ArtifactID == "" {
		return 0, err
	}
	list, err := templatedb.ListReplicas(ctx, tx, d.ID)
	if err != nil {
		return 0, err
	}
	n := 0
	for _, p := range list {
		if p.State == template.ReplicaReady {
			n++
		}
	}
	if n == 0 {
		return 0, nil
	}
	return n, templatedb.PutVersion(ctx, tx, d.ArtifactID, guest)
}
