package create

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/backlog"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/master/volumes"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

const maxBatchStored = 4 << 20 // the limit for all requests of a batch together

const (
	// batchCreator is the name under which the request IDs of batches are remembered.
	batchCreator = "sandbox_batch"
	// batchRounds bounds how often failed members of a batch are rescheduled.
	batchRounds = 8
	// maxBatchBody exceeds the size of a batch of ordinary requests.
	maxBatchBody = 8 << 20
)

// batch is a create of several sandboxes in progress.
type batch struct {
	allOrNothing bool
	members      []*member
	sub          store.Submission // It has no ID unless the request is idempotent.
	result       []byte           // stored result of an earlier batch with the same ID
	rules        *placement.Rules
	room         *backlog.Room // may be nil

	stored   int                                         // bytes of the requests
	versions map[client.NamedVolumeMount]volumes.Version // the versions of read-only volumes, which all members share
}

func (svc *Service) serveBatch(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	var req client.SandboxBatchRequest
	err := readCounted(httpapi.Strict.UpTo(maxBatchBody), r, &req)
	var members []*member
	job := &waitable{requestID: req.RequestID, bestEffort: req.Mode == client.BatchBestEffort}
	job.plan = func(ctx context.Context) ([]*plan, error) {
		members = nil // Forget the members of a failed attempt.
		return svc.dryBatch(ctx, req)
	}
	job.create = func(ctx context.Context, room *backlog.Room) (err error) {
		members, err = svc.createBatch(ctx, job.queue, &req, room)
		return err
	}
	if err == nil {
		job.readVolumes(req.Requests...)
		err = cmp.Or(checkBatchWait(&req), job.read(r, &req.SandboxCreateRequest), job.takeMemberImages(&req))
	}
	if err == nil {
		err = svc.createWhenBuilt(r, job)
	}
	svc.observeCreate(start.Add(job.waited), err)
	respondBatch(w, r, req.RequestID, batchResponse(req.Mode, members), err)
}

func respondBatch(
	w http.ResponseWriter, r *http.Request, requestID string, resp client.SandboxBatchResponse, err error, warnings ...string,
) {
	switch {
	case err != nil && len(resp.Data) > 0:
		serve.WriteErrorWith(w, r, err, resp)
	case err != nil:
		respondCreateError(w, r, err)
	default:
		resp.Envelope = httpapi.OK(r, requestID, warnings...)
		serve.WriteJSON(w, http.StatusOK, resp)
	}
}

func batchResponse(mode string, members []*member) client.SandboxBatchResponse {
	a := client.SandboxBatchResponse{Mode: mode, Data: []client.BatchResult{}}
	for i, p := range members {
		one := client.BatchResult{Index: i}
		if p.err != nil {
			d := fault.DetailOf(p.err)
			one.Error = (*client.ErrorDetail)(&d)
			a.Failed++
		} else {
			one.SandboxID = string(p.row.ID)
			one.SandboxIP = p.row.IP
			one.HostID = string(p.host.ID)
			one.HostIP = p.host.IP
			one.AccessToken = p.row.Lifecycle.AccessToken
			one.TrafficToken = p.row.Lifecycle.TrafficToken
			a.Created++
		}
		a.Data = append(a.Data, one)
	}
	return a
}

// newBatch validates a request and splits it into members.
func (svc *Service) newBatch(ctx context.Context, req *client.SandboxBatchRequest) (*batch, error) {
	req.Mode = cmp.Or(req.Mode, client.BatchAll)
	b := &batch{allOrNothing: req.Mode == client.BatchAll, rules: svc.Placer.Rules.Load()}
	n := max(req.Count, len(req.Requests))
	switch {
	case req.Mode != client.BatchAll && req.Mode != client.BatchBestEffort:
		return nil, fault.New(fault.InvalidInput, "mode %.64q: must be %s or %s", req.Mode, client.BatchAll, client.BatchBestEffort)
	case req.Count != 0 && len(req.Requests) > 0:
		return nil, fault.New(fault.InvalidInput, "count and requests cannot both be set")
	case hasVolumes(req.SandboxCreateRequest) || slices.ContainsFunc(req.Requests, hasVolumes):
		return nil, fault.New(fault.Unsupported,
			"a batch cannot mount volumes for writing: mount them read-only, or create each sandbox with a request of its own")
	case hasName(req.SandboxCreateRequest) || slices.ContainsFunc(req.Requests, hasName):
		return nil, &fault.Error{
			Code: fault.Unsupported, Message: "a batch cannot name its sandboxes",
			Remedy: "create each named sandbox with a request of its own, or give the batch a label",
		}
	case len(req.Requests) > 0 && len(req.NamedVolumes) > 0:
		return nil, fault.New(fault.InvalidInput, "named_volumes: set it on each of the requests, not on the batch")
	case n < 1 || n > client.MaxBatch || req.Count < 0:
		return nil, fault.New(fault.InvalidInput, "batch of %d sandboxes: the size must be 1 to %d", n, client.MaxBatch)
	}
	if err := spec.CheckRequestID(req.RequestID); err != nil {
		return nil, err
	}
	if len(req.Requests) > 0 { // No member has the batch's own fields, so nothing else would check them.
		if err := checkCreate(new(req.SandboxCreateRequest)); err != nil {
			return nil, err
		}
	}
	if req.RequestID != "" {
		body, err := json.Marshal(req)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(body)
		b.sub = store.Submission{Holder: masterdb.Holder(ctx, batchCreator), ID: req.RequestID, Fingerprint: sum[:]}
	}
	copies := max(req.Count, 1) // A request with a count is checked only once.
	for i := range n / copies {
		one := req.SandboxCreateRequest
		if len(req.Requests) > 0 {
			one = req.Requests[i]
			if one.RequestID != "" {
				return nil, fault.New(fault.InvalidInput, "requests[%d].requestID: set it on the batch, not on its members", i)
			}
			if caller := req.Labels[spec.LabelCaller]; caller != "" {
				one.Labels = spec.Overlay(one.Labels, map[string]string{spec.LabelCaller: caller})
			}
		}
		one.RequestID = ""
		if _, err := svc.prepare(ctx, &one); err != nil {
			return nil, fmt.Errorf("requests[%d]: %w", i, err)
		}
		if err := b.checkStored(one, copies, n); err != nil {
			return nil, err
		}
		for range copies {
			b.members = append(b.members, &member{plan: svc.newPlan(ctx, one, b.rules)})
		}
	}
	return b, nil
}

// createBatch creates sandboxes in a number of commits that does not depend on their count: one for
// all rows and placements, one for each round of rescheduling, and one for the results.
func (svc *Service) createBatch(
	parent context.Context, queue string, req *client.SandboxBatchRequest, room *backlog.Room,
) ([]*member, error) {
	b, err := svc.newBatch(parent, req)
	if err != nil {
		return nil, err
	}
	b.room = room
	return svc.admitBatch(parent, queue, req, b)
}

// admitBatch queues and runs a batch, or follows an earlier one with the same request ID.
func (svc *Service) admitBatch(parent context.Context, queue string, req *client.SandboxBatchRequest, b *batch) ([]*member, error) {
	limit := svc.CreateTimeout * time.Duration(1+len(b.members)/placement.MaxBatchCalls)
	ctx, cancel := context.WithTimeout(parent, limit)
	defer cancel()
	for _, p := range b.members {
		p.queue = queue
	}
	leave, err := svc.Placer.Admit(ctx, queue, queueType(req.SandboxCreateRequest), len(b.members))
	if err != nil {
		return nil, wrapTimeout(ctx, limit, err)
	}
	defer leave()
	for {
		earlier, err := svc.beginBatch(ctx, b)
		if err != nil {
			svc.releaseAll(b.members)
			return nil, wrapTimeout(ctx, limit, err)
		}
		if earlier == nil {
			break
		}
		members, failed, err := svc.followBatch(ctx, b, earlier)
		if err != nil || !failed {
			return members, wrapTimeout(ctx, limit, err)
		}
		// The earlier attempt failed and left nothing, so this request starts over.
	}
	b.room.Stored()
	var fetchTime time.Duration
	for _, p := range b.members {
		p.leaveQueue = leave
		fetchTime = max(fetchTime, svc.fetchTime(p.plan))
	}
	limit += b.probeTime() + fetchTime
	longer, done := context.WithTimeout(parent, limit)
	defer done()
	return svc.runBatch(longer, b, limit)
}

// probeTime is the longest time that a member's readiness probe may take.
func (b *batch) probeTime() (longest time.Duration) {
	for _, p := range b.members {
		longest = max(longest, p.spec.Probe.Limit())
	}
	return longest
}

// mergeBatch merges each request with its template, in one read transaction. If an earlier batch
// had the same request ID, it returns that batch's entries instead.
func (svc *Service) mergeBatch(ctx context.Context, b *batch) (earlier []string, err error) {
	err = svc.DB.View(ctx, func(tx *store.Tx) error {
		if earlier, err = b.earlier(ctx, tx); err != nil || earlier != nil {
			return err
		}
		b.versions = map[client.NamedVolumeMount]volumes.Version{}
		known := map[source]*plan{}
		var pending error
		for i, p := range b.members {
			if err := b.mergeOne(ctx, tx, p, known); errors.Is(err, errImagePending) {
				pending = err // Keep checking, because an invalid later member would make the build needless.
				continue
			} else if err != nil {
				return fmt.Errorf("requests[%d]: %w", i, err)
			}
			// Equal requests share what is large, so that count does not multiply it.
			if first := b.members[0]; i > 0 && bytes.Equal(p.row.Request, first.row.Request) {
				p.spec.Envs = first.spec.Envs
				p.spec.Command = first.spec.Command
				p.spec.CheckpointTerms = first.spec.CheckpointTerms
				p.row.Request = first.row.Request
			} else if err := p.checkGrants(ctx, tx); err != nil {
				return fmt.Errorf("requests[%d]: %w", i, err)
			}
		}
		return pending
	})
	return earlier, err
}

// source is what a request starts from. A template and a snapshot may have the same name.
type source struct{ template, snapshot string }

func (b *batch) mergeOne(ctx context.Context, tx *store.Tx, p *member, known map[source]*plan) (err error) {
	name := source{p.templateName(), p.req.SnapshotID}
	if one := known[name]; one != nil {
		p.template = one.template
		p.artifact = one.artifact
		p.from = one.from
		p.portable = one.portable
		if p.from.ID != "" {
			p.req.SnapshotID = one.req.SnapshotID // This is the snapshot's ID, even if the request gave its name.
			if err := p.inherit(); err != nil {
				return err
			}
		}
	} else {
		if err := p.read(ctx, tx); err != nil {
			return err
		}
		if p.artifact, err = templatedb.GetArtifact(ctx, tx, p.artifactID()); err != nil {
			return err
		}
		known[name] = p.plan
	}
	if err := p.resolveVersions(ctx, tx, b.versions); err != nil {
		return err
	}
	if err := p.merge(); err != nil {
		return err
	}
	p.request, err = p.schedulerRequest()
	return err
}

// earlier returns the entries of an earlier batch with the same request ID, or nil.
func (b *batch) earlier(ctx context.Context, tx *store.Tx) (ids []string, err error) {
	if b.sub.ID == "" {
		return nil, nil
	}
	resp, err := tx.Once(ctx, b.sub, func() ([]byte, error) { return nil, masterdb.ErrNewSubmission })
	if errors.Is(err, masterdb.ErrNewSubmission) {
		return nil, nil
	}
	if err == nil {
		b.result = resp
		err = json.Unmarshal(resp, &ids)
	}
	return ids, err
}

// rejectedMark prefixes the fault code of an unplaced member in the stored result.
const rejectedMark = "!"

// entries encodes the result that is stored for a repeated request.
func (b *batch) entries() ([]byte, error) {
	list := make([]string, len(b.members))
	for i, p := range b.members {
		list[i] = string(p.row.ID)
		if p.err != nil {
			list[i] = rejectedMark + fault.Of(p.err).Name
		}
	}
	return json.Marshal(list)
}

// followBatch waits for an earlier batch with the same request ID. failed reports that it created
// nothing usable and that its stored result was deleted.
func (svc *Service) followBatch(ctx context.Context, b *batch, ids []string) (members []*member, failed bool, err error) {
	created, lost, none := 0, 0, 0
	for _, id := range ids {
		p := &member{plan: &plan{}}
		if name, rejection := strings.CutPrefix(id, rejectedMark); rejection {
			none++
			why := "no host was found"
			if name == fault.QuotaExceeded.Name {
				why = "the tenant's quota was reached"
			}
			p.err = fault.FromName(name, http.StatusServiceUnavailable, why)
		} else {
			p.row, p.host, p.err = svc.follow(ctx, sandbox.ID(id))
			if ctx.Err() != nil {
				return nil, false, errors.Join(ctx.Err(), p.err)
			}
		}
		switch {
		case p.err == nil:
			created++
		case failedCreate(p.row):
			lost++
		}
		members = append(members, p)
	}
	// Like a single create, a batch that failed may be attempted again.
	if lost == 0 && none < len(ids) || created > 0 && !b.allOrNothing {
		return members, false, nil
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return tx.DeleteResponse(ctx, b.sub.Holder, b.sub.ID, b.result) })
	return nil, true, err
}

// releaseAll releases the reservations of a batch that was not stored.
func (svc *Service) releaseAll(members []*member) {
	for _, p := range members {
		if p.row.ID != "" {
			svc.Fleet.Ledger.Release(p.row.ID)
		}
	}
}

// storeBatch stores the rows and placements in tx, or returns errUnschedulable with the hosts that
// have become so since they were chosen.
func (svc *Service) storeBatch(ctx context.Context, tx *store.Tx, b *batch) (unschedulable map[host.ID]string, err error) {
	if err := b.takeQuota(ctx, tx); err != nil {
		return nil, err
	}
	if unschedulable, err = b.recheckHosts(ctx, tx, b.members); err != nil {
		return unschedulable, err
	}
	pinned := map[string]bool{}
	for _, p := range b.members {
		if p.err != nil {
			continue
		}
		if id := string(p.template.ID); !pinned[id] {
			pinned[id] = true
			if err := templatedb.Pin(ctx, tx, p.template); err != nil {
				return nil, err
			}
		}
		if err := p.pinVersions(ctx, tx, pinned); err != nil {
			return nil, err
		}
		row := p.row
		row.HostID = ""
		if row, err = sandboxdb.AddSandbox(ctx, tx, row); err != nil {
			return nil, err
		}
		if err := sandboxdb.LinkRequest(ctx, tx, row.ID, b.sub.ID); err != nil {
			return nil, err
		}
		if err := audit.RecordCreate(ctx, tx, row); err != nil {
			return nil, err
		}
		if p.row, err = assignHost(ctx, tx, row, p.choice); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// assignHost records the chosen host in a row, with the decision.
func assignHost(ctx context.Context, tx *store.Tx, row sandbox.Sandbox, c placement.Choice) (sandbox.Sandbox, error) {
	row.HostID = c.Decision.Host
	row, err := sandboxdb.MoveSandbox(ctx, tx, row, sandbox.OnPlaced)
	if err != nil {
		return row, err
	}
	return row, placement.RecordChoice(ctx, tx, c)
}

// recheckHosts calls recheckHost once for each chosen host, and returns errUnschedulable with those
// that fail.
func (b *batch) recheckHosts(ctx context.Context, tx *store.Tx, members []*member) (map[host.ID]string, error) {
	facts, unschedulable := map[host.ID]host.Record{}, map[host.ID]string{}
	for _, p := range members {
		id := p.choice.Decision.Host
		if p.err != nil {
			continue
		}
		if _, ok := facts[id]; !ok {
			f, cause, err := recheckHost(ctx, tx, id)
			if err != nil {
				return nil, err
			}
			facts[id] = f
			if cause != "" && !p.request.Force {
				unschedulable[id] = cause
			}
		}
		p.host = facts[id]
	}
	if len(unschedulable) > 0 {
		return unschedulable, errUnschedulable
	}
	return nil, nil
}

// checkStored adds copies of a request to the batch's size, and rejects a batch that is too large
// for one transaction.
func (b *batch) checkStored(r client.SandboxCreateRequest, copies, of int) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	b.stored += copies * len(text)
	if b.stored > maxBatchStored {
		return fault.New(fault.InvalidInput, "the first %d of %d requests have %d bytes; the limit of a batch is %d",
			len(b.members)+copies, of, b.stored, maxBatchStored)
	}
	return nil
}
