package placement

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// maxDecision bounds the stored JSON of one decision, in bytes.
	maxDecision = 8 << 10
	maxReason   = 512
)

// Choice is one scheduling decision of a create.
type Choice struct {
	Request     scheduler.Request
	Decision    scheduler.Decision
	Attempt     int // starts at 1
	At          time.Time
	PreviousErr error // the error of the previous attempt, if any
	Rejection   error // why no host fit, or nil
	Tenant      string
}

// RecordChoice stores a decision in the transaction that acts on it, by assigning the host or
// terminating the sandbox. It is deleted with the sandbox's row.
func RecordChoice(ctx context.Context, tx *store.Tx, c Choice) error {
	c.At = c.At.Truncate(time.Microsecond) // Stored times have this precision.
	d := choiceView(c)
	body, err := EncodeDecision(&d)
	if err != nil {
		return err
	}
	stored := sandboxdb.Decision{
		SandboxID: c.Request.Sandbox, Attempt: c.Attempt, At: c.At, Kind: sandboxdb.DecisionPlaced, HostID: c.Decision.Host, Body: body,
	}
	if c.Rejection != nil {
		stored.Kind = sandboxdb.DecisionRefused
		stored.HostID = ""
	}
	return sandboxdb.AddDecision(ctx, tx, stored)
}

// EncodeDecision encodes d for storage, dropping parts until it fits in maxDecision.
func EncodeDecision(d *client.Decision) ([]byte, error) {
	body, err := json.Marshal(d)
	for _, part := range []struct {
		name string
		drop func()
	}{
		{"affinity", func() { d.Request.Affinity = nil }},
		{"labels", func() { d.Request.Labels = nil }},
		{"distribution_scope", func() { d.Request.Scope = nil }},
		{"excluded", func() { d.Request.Excluded = nil }},
		{"dropped", func() { d.Dropped = []client.DropCount{} }},
		{"request", func() { d.Request = client.Placement{Resources: d.Request.Resources, Seed: d.Request.Seed} }},
	} {
		if err != nil || len(body) <= maxDecision {
			break
		}
		part.drop()
		d.Truncated = append(d.Truncated, part.name)
		body, err = json.Marshal(d)
	}
	return body, err
}

func choiceView(c Choice) client.Decision {
	d := DecisionView(&c.Decision, c.Rejection)
	d.SandboxID = string(c.Request.Sandbox)
	d.Attempt = c.Attempt
	d.At = httpapi.Timestamp(c.At)
	d.Request = RequestView(&c.Request, c.Tenant)
	d.Parts = PartsView(c.Decision.Parts)
	d.RunnerUpParts = PartsView(c.Decision.RunnerUpParts)
	if c.PreviousErr != nil {
		d.PreviousFailure = fault.Clip(c.PreviousErr.Error(), maxReason)
	}
	return d
}

// PartsView converts the parts of a score to their API form.
func PartsView(list []scheduler.Part) []client.ScorePart {
	var out []client.ScorePart
	for _, p := range list {
		out = append(out, client.ScorePart{Plugin: p.Plugin, Score: p.Score, Weight: p.Weight})
	}
	return out
}

// DecisionView converts a decision and its rejection, if any, to the API form.
func DecisionView(d *scheduler.Decision, rejection error) client.Decision {
	out := client.Decision{
		Kind: client.DecisionPlaced, HostID: string(d.Host), Score: d.Score, RunnerUp: string(d.RunnerUp),
		RunnerUpScore: d.NextScore, Considered: d.Considered, Feasible: d.Feasible,
		Dropped: []client.DropCount{}, Profile: d.Profile, Relaxed: d.Relaxed, Degraded: d.Degraded,
	}
	for _, o := range d.DropCounts {
		out.Dropped = append(out.Dropped, client.DropCount{Plugin: o.Plugin, Hosts: o.Hosts})
	}
	if n := d.Nearest; n != nil {
		out.Nearest = &client.NearestFit{HostID: string(n.Host), Shortfall: client.Resources(n.Short), Text: n.String()}
	}
	if rejection != nil {
		out.Kind = client.DecisionRejected
		out.HostID = ""
		out.Code = fault.Of(rejection).Name
		out.Reason = fault.Clip(rejection.Error(), maxReason)
	}
	return out
}

// RequestView converts a scheduler request to its API form.
func RequestView(r *scheduler.Request, tenant string) client.Placement {
	p := client.Placement{
		TemplateID: string(r.Template), ArtifactID: string(r.Artifact),
		InstanceType: r.InstanceType, Resources: client.Resources(r.Resources), Labels: r.Labels,
		Driver:   r.Driver,
		Affinity: affinityView(r.Affinity), DirectHost: string(r.Direct),
		Force: r.Force, Tenant: tenant, Seed: strconv.FormatUint(r.Seed, 10),
	}
	for _, id := range r.Scope {
		p.Scope = append(p.Scope, string(id))
	}
	for _, id := range r.Exclude {
		p.Excluded = append(p.Excluded, string(id))
	}
	return p
}

func affinityView(a *scheduler.Affinity) *client.AffinityTerms {
	if a == nil {
		return nil
	}
	term := func(t scheduler.Term) []client.LabelRequirement {
		list := make([]client.LabelRequirement, len(t))
		for i, r := range t {
			list[i] = client.LabelRequirement{Key: r.Key, Operator: string(r.Operator), Values: r.Values}
		}
		return list
	}
	var out client.AffinityTerms
	for _, t := range a.Terms {
		out.Terms = append(out.Terms, term(t))
	}
	for _, p := range a.Preferred {
		out.Preferred = append(out.Preferred, client.PreferredTerm{Weight: p.Weight, Term: term(p.Term)})
	}
	for _, s := range a.Spread {
		out.Spread = append(out.Spread, client.SpreadTerm{Key: s.Key, MaxSkew: s.MaxSkew, Hard: s.Hard, Labels: s.Labels})
	}
	return &out
}

// hideSharedImage removes the part of a score that tells what other tenants' images contain.
func hideSharedImage(score *float64, parts *[]client.ScorePart) {
	before := len(*parts)
	*parts = slices.DeleteFunc(*parts, func(p client.ScorePart) bool { return p.Plugin == scheduler.PartSharedImage })
	if len(*parts) == before {
		return
	}
	*score = 0
	for _, p := range *parts {
		*score += p.Score * p.Weight
	}
}

func (pl *Placer) serveDecisions(r *http.Request) (resp client.DecisionsResponse, err error) {
	ctx, id := r.Context(), r.URL.Query().Get("sandbox_id")
	if err := spec.CheckSandboxID(id); err != nil {
		return resp, err
	}
	stored, err := store.Read(ctx, pl.DB, func(tx *store.Tx) ([]sandboxdb.Decision, error) {
		if _, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id)); err != nil {
			return nil, err
		}
		return sandboxdb.ListDecisions(ctx, tx, sandbox.ID(id))
	})
	list := make([]client.Decision, len(stored))
	for i, k := range stored {
		err = errors.Join(err, json.Unmarshal(k.Body, &list[i]))
		d := &list[i]
		if httpapi.TenantFilter(ctx) != nil {
			hideSharedImage(&d.Score, &d.Parts)
			hideSharedImage(&d.RunnerUpScore, &d.RunnerUpParts)
		}
	}
	return client.DecisionsResponse{Envelope: httpapi.OK(r, ""), Data: list}, err
}
