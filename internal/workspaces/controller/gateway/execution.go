package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// Limits of one execution. A request over a limit is rejected, not queued: its unread body would
// hold the link's flow-control window and stall the requests that it waits for.
const (
	maxRequests = 16
	maxBody     = 32 << 20 // bytes of one request
	maxBuffered = 48 << 20 // bytes of all requests in progress
)

// executionKey has the context because a controller that regains a Node starts afresh.
type executionKey struct {
	id  string
	ctx context.Context
}

// execution is the gateway's state for one pending execution.
type execution struct {
	Scope
	id       string
	input    *controlpb.ExecutionInput
	ctx      context.Context
	cancel   context.CancelFunc
	requests sync.WaitGroup
	buffered atomic.Int64
	budget   budget

	model       atomic.Pointer[supportpb.GetModelResponse]
	modelServed atomic.Bool             // a model request has succeeded
	passed      sync.Map                // the elements whose passing has been audited
	gitBase     atomic.Pointer[url.URL] // where the repository is after redirects

	mu       sync.Mutex
	active   int
	failure  error     // the last upstream failure, until a later request succeeds
	failedAt time.Time // when it was recorded
	failures int       // attempts that failed in a row
	outage   outage
	overflow overflow

	// See [modelCall.conclude].
	usesTools  bool
	latest     time.Time
	unanswered error
	storing    sync.RWMutex // see [Gateway.storeUnanswered]
}

func (g *Gateway) execution(s Scope, id string) (*execution, error) {
	ctx, input := s.Execution(id)
	if input == nil {
		return nil, fault.New(fault.StaleExecution, "execution %.200q", id)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	key := executionKey{id, ctx}
	e := g.executions[key]
	if e == nil {
		e = &execution{Scope: s, id: id, input: input}
		e.ctx, e.cancel = context.WithCancel(ctx)
		g.executions[key] = e
		context.AfterFunc(ctx, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			delete(g.executions, key)
		})
	}
	return e, nil
}

// Finish cancels an execution's requests and waits until their token usage is recorded. It returns the last
// upstream failure that no later request recovered from, or nil. If the execution failed, that is the
// likely cause. Finish itself fails a run that exceeded its budget, whose model never responded, or whose
// last request got an incomplete answer.
//
// Call it before the execution's context ends, and before its result goes to the cloud role.
func (g *Gateway) Finish(id string) error {
	var e *execution
	g.mu.Lock()
	for key, candidate := range g.executions {
		if key.id == id && key.ctx.Err() == nil {
			e = candidate
		}
	}
	g.mu.Unlock()
	if e == nil {
		return nil
	}
	e.mu.Lock()
	e.cancel()
	e.mu.Unlock()
	e.requests.Wait()
	e.mu.Lock()
	failure, unanswered := e.failure, e.unanswered
	e.mu.Unlock()
	// Some agents print a model's error and end their turn as if it had succeeded.
	if errors.Is(failure, fault.ModelBudgetExceeded) || isModelFailure(failure) && !e.modelServed.Load() {
		g.failRun(e, failure)
	} else if unanswered != nil {
		g.failRun(e, unanswered)
		return unanswered
	}
	return failure
}

func isModelFailure(err error) bool {
	return err != nil && strings.HasPrefix(fault.Of(err).Name, "model_")
}

// failRun fails a session's run even if its agent ignored the error.
func (g *Gateway) failRun(e *execution, failure error) {
	if _, err := persist(e.ctx, g.support.ReportFailure, e.report(failure, true)); err != nil {
		g.log.Warn("failed to report a model failure", "execution_id", e.id, logs.Err(err))
	}
}

// warnRun shows a failure on the session's run until its next usage is recorded. It returns before
// the agent can retry, so the warning cannot overtake that usage.
func (g *Gateway) warnRun(e *execution, failure error) {
	ctx, cancel := context.WithTimeout(e.ctx, warnTimeout)
	defer cancel()
	if _, err := call(ctx, g.support.ReportFailure, e.report(failure, false)); err != nil {
		g.log.Warn("failed to report a model failure", "execution_id", e.id, logs.Err(err))
	}
}

func (e *execution) report(failure error, permanent bool) *supportpb.ReportFailureRequest {
	code := fault.Of(failure).Name
	return &supportpb.ReportFailureRequest{
		Epoch: e.Epoch, WorkspaceId: e.WorkspaceID, Code: code, Message: strings.Replace(failure.Error(), ": "+code, "", 1), Permanent: permanent,
	}
}

// run serves r within the execution's limits and lifetime.
func (e *execution) run(r *request, serve func(*request) error) error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.leave(r)

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	r.Request = r.WithContext(ctx)
	control, cut := http.NewResponseController(r.w), make(chan struct{})
	stop := context.AfterFunc(e.ctx, func() {
		defer close(cut)
		cancel()
		// A context does not interrupt a client that neither sends nor reads.
		_ = control.SetReadDeadline(time.Unix(1, 0))
		_ = control.SetWriteDeadline(time.Unix(1, 0))
	})
	defer func() {
		if !stop() {
			<-cut // control must not be used after the handler returns
		}
	}()
	err := serve(r)
	if err != nil && !errors.Is(err, errAborted) && e.ctx.Err() != nil {
		return e.ended()
	}
	return err
}

// ended is the error of a request that outlived the execution's context. The Node may repeat it,
// because the context also ends when another controller takes over.
func (e *execution) ended() error {
	return fault.New(fault.Cancelled, "this controller no longer serves execution %s", e.id)
}

func (e *execution) enter() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx.Err() != nil {
		return e.ended()
	}
	if e.active == maxRequests {
		return fault.New(fault.TooManyRequests, "%d requests are in progress", maxRequests)
	}
	e.active++
	e.requests.Add(1)
	return nil
}

func (e *execution) leave(r *request) {
	e.buffered.Add(-r.buffered)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.active--
	e.requests.Done()
}

// readBody reads the request's body and charges it to the execution until the request ends.
func (r *request) readBody() ([]byte, error) {
	var body bytes.Buffer
	for {
		n, err := io.CopyN(&body, r.Body, 64<<10)
		r.buffered += n
		total := r.exec.buffered.Add(n)
		switch {
		case body.Len() > maxBody:
			return nil, fault.New(fault.InvalidInput, "the request is larger than %d MiB", maxBody>>20)
		case total > maxBuffered:
			return nil, fault.New(fault.TooManyRequests, "the requests in progress exceed %d MiB", maxBuffered>>20)
		case errors.Is(err, io.EOF):
			return body.Bytes(), nil
		case err != nil:
			return nil, fault.Wrap(fault.InvalidInput, err, "read the request")
		}
	}
}

// failed records the failure of an upstream request that started at start, and returns how many
// attempts have failed in a row. Requests that overlap count as one attempt.
func (g *Gateway) failed(r *request, start time.Time, err error) int {
	if r.Context().Err() != nil {
		return 0 // the client disconnected, which is not an upstream failure
	}
	e := r.exec
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failure == nil {
		g.log.Warn("upstream request failed", "workspace_id", e.WorkspaceID, "execution_id", e.id, logs.Err(err))
	}
	if e.failure == nil || !start.Before(e.failedAt) {
		e.failures++
	}
	e.failure, e.failedAt = err, time.Now()
	return e.failures
}

// succeeded clears a failure that was recorded before start.
func (e *execution) succeeded(start time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !start.Before(e.failedAt) {
		e.failure, e.failures, e.outage = nil, 0, outage{}
	}
}
