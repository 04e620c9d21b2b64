package combined

import (
	"cmp"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// pick returns one of the tenant's sandboxes that has the options, and creates one if there is none.
func (w *world) pick(options ...option) *sandbox {
	suitable := w.sandboxesOf(w.tenant)
	for _, o := range options {
		suitable = filter(suitable, o.has)
	}
	if len(suitable) == 0 {
		return w.create(options...)
	}
	return w.use(oneOf(w, suitable...))
}

func (w *world) use(s *sandbox) *sandbox {
	w.inUse = append(w.inUse, s.id)
	return s
}

func (w *world) release(s *sandbox) { w.inUse = without(w.inUse, s.id) }

// add puts a new sandbox into the model.
func (w *world) add(s sandbox, id string, from any) *sandbox {
	s.id = id
	w.logf("  %s is from %s", id, asJSON(from))
	w.timeline(id)
	w.sandboxes = append(w.sandboxes, &s)
	return &s
}

func (w *world) create(required ...option) *sandbox {
	s := w.submit(w.draw(slices.Concat(plainOptions, singleOptions), required...))
	w.write(s)
	return s
}

// submit creates a sandbox, and checks the files that it starts with. It returns nil after an allowed failure.
func (w *world) submit(d *draft, mayFail ...string) *sandbox {
	needs := toCreate(d.tenant, d.state, 1)
	needs.pinned = d.pinned || d.volume != nil || d.origin != nil
	var created client.SandboxResponse
	if !w.run(call{what: describe("create", d.request), needs: needs, mayFail: mayFail, survivesCrash: true, do: func() (err error) {
		created, err = d.tenant.CreateSandbox(w.ctx, d.request)
		return err
	}}) {
		return nil
	}
	w.coverage.recordCreate(d.request)
	s := w.use(w.add(d.sandbox, created.SandboxID, d.request))
	w.readAll(s)
	return s
}

func (w *world) createBatch() {
	d := w.draw(plainOptions)
	r := client.SandboxBatchRequest{SandboxCreateRequest: d.request, Count: 2}
	if d.request.RequestID, d.requestID = "", ""; w.oneIn(2) {
		r = client.SandboxBatchRequest{Requests: []client.SandboxCreateRequest{d.request, d.request}}
		r.RequestID = w.unique("batch")
	}
	if r.Mode = oneOf(w, client.BatchAll, client.BatchBestEffort); r.Mode == client.BatchAll && w.oneIn(2) {
		r.Wait = client.MaxWait
	}
	var batch client.SandboxBatchResponse
	w.run(call{what: describe("create", r), needs: toCreate(d.tenant, d.state, 2), do: func() (err error) {
		batch, err = d.tenant.CreateSandboxes(w.ctx, r)
		return err
	}})
	w.addBatch(d.sandbox, batch, r)
}

func (w *world) addBatch(each sandbox, batch client.SandboxBatchResponse, from any) {
	w.check(unless(batch.Failed == 0 || batch.Mode == client.BatchBestEffort, "the batch is incomplete: %s", asJSON(batch)))
	var added []*sandbox
	for _, r := range filter(batch.Data, func(r client.BatchResult) bool { return r.Error == nil }) {
		added = append(added, w.add(each, r.SandboxID, from))
	}
	for _, s := range added {
		w.readAll(w.usable(w.use(s)))
		w.write(s)
		w.release(s)
	}
}

// createBeyondQuota asks for what can never fit, which must not wait.
func (w *world) createBeyondQuota() {
	d := w.draw(plainOptions)
	d.container().Resources, d.request.Wait = sizeOf(quotaUnits+1), client.MaxWait
	w.refused(describe("create", d.request), "quota_exceeded", func() error { return errOf(d.tenant.CreateSandbox(w.ctx, d.request)) })
}

func (w *world) delete(s *sandbox) {
	w.use(s) // a slow delete must not make room for a drain by pausing it
	w.run(call{what: "delete " + s.id, do: func() error { return s.tenant.DeleteSandbox(w.ctx, s.id) }})
	w.sandboxes = without(w.sandboxes, s)
}

// waiter is a create that waits in the background, while later steps run.
type waiter struct {
	*draft
	done    chan struct{}
	created client.SandboxResponse
	err     error
}

func (w *world) startWaiter() {
	if len(w.waitersOf(w.tenant)) >= 2 {
		return
	}
	x := &waiter{draft: w.draw(slices.Concat(plainOptions, []option{withName})), done: make(chan struct{})}
	x.request.Wait = client.MaxWait
	w.logf("%s", describe("create in the background", x.request))
	w.waiters = append(w.waiters, x)
	go func() {
		defer close(x.done)
		for {
			x.created, x.err = x.tenant.CreateSandbox(w.ctx, x.request)
			if !slices.Contains(outages, codeOf(x.err)) || backoff.Sleep(w.ctx, 50*time.Millisecond) != nil {
				return
			}
		}
	}()
}

func (w *world) adoptWaiters() {
	for _, x := range w.waiters {
		select {
		case <-x.done:
			w.waiters = without(w.waiters, x)
			w.check(unless(x.err == nil, "%s stopped waiting: %s: %v", x.requestID, codeOf(x.err), x.err))
			w.add(x.sandbox, x.created.SandboxID, x.request)
		default:
		}
	}
}

func (x *waiter) wait() error {
	<-x.done
	return nil
}

func (w *world) serveWaiter() {
	if len(w.waiters) > 0 {
		x := w.waiters[0]
		w.run(call{what: "wait for " + x.requestID, needs: toCreate(x.tenant, x.state, 1), do: x.wait})
		w.adoptWaiters()
	}
}

// revokeWaiter revokes a create that has not arrived, is waiting, or has just finished.
func (w *world) revokeWaiter() {
	w.startWaiter()
	x := oneOf(w, w.waitersOf(w.tenant)...)
	w.waiters = without(w.waiters, x)
	w.must("revoke "+x.requestID, func() error { return x.tenant.DeleteSandboxByRequestID(w.ctx, x.requestID) })
	w.run(call{what: "wait for " + x.requestID, needs: toCreate(x.tenant, x.state, 1), do: x.wait})
	w.check(unless(cmp.Or(codeOf(x.err), "request_revoked") == "request_revoked", "the revoked create failed with %s: %v", codeOf(x.err), x.err))
}

func (w *world) queue(t *tenant) []client.WaitingCreates {
	queue, err := t.ListWaitingCreates(w.ctx)
	w.check(err)
	return queue
}
