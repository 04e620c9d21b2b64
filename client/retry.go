package client

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

const defaultRetryTime = 30 * time.Second

// WithRetryTime sets how long a call that is safe to repeat is retried after a
// master has failed or stopped responding. The default is 30 seconds, and zero
// disables retries. A refused connection is reported in under a second, because
// the address is probably wrong or its only server has stopped.
func WithRetryTime(d time.Duration) Option { return func(c *Client) { c.caller.RetryTime = d } }

// repeatable lists the writes that have the same effect when they are sent twice, and the
// calls that wait for a host that restarts. All other reads are repeated on a failover.
// The deletes of a volume and of a file are absent, because a new one may have its name by then.
var repeatable = map[string]apicall.Repeat{
	"GET /cube/sandbox/files":     apicall.OnHostOutage,
	"PUT /cube/sandbox/files":     apicall.OnHostOutage,
	"GET /cube/sandbox/directory": apicall.OnHostOutage,
	"DELETE /cube/sandbox":        apicall.OnHostOutage,

	"PUT /cube/sandbox/directory":  apicall.OnHostOutage,
	"GET /cube/sandbox/files/info": apicall.OnHostOutage,
	"GET /cube/sandbox/paths":      apicall.OnHostOutage,
	"GET /cube/sandbox/commands":   apicall.OnHostOutage,

	// These get a request ID from idempotencyKey.
	"POST /cube/sandbox":          apicall.OnFailover,
	"POST /cube/sandbox/batch":    apicall.OnFailover,
	"POST /cube/sandbox/clone":    apicall.OnFailover,
	"POST /cube/sandbox/snapshot": apicall.OnFailover,

	"POST /cube/sandbox/pause":       apicall.OnFailover,
	"POST /cube/sandbox/resume":      apicall.OnFailover,
	"POST /cube/sandbox/update":      apicall.OnFailover,
	"POST /cube/sandbox/resize":      apicall.OnFailover,
	"POST /cube/sandbox/timeout":     apicall.OnFailover,
	"POST /cube/sandbox/refresh":     apicall.OnFailover,
	"POST /cube/sandbox/revoke":      apicall.OnFailover,
	"POST /cube/sandbox/preview":     apicall.OnFailover,
	"POST /cube/sandbox/exec/resize": apicall.OnFailover,
	"POST /cube/template/pull":       apicall.OnFailover,
	"POST /cube/schedule":            apicall.OnFailover,
	"POST /cube/snapshot/persist":    apicall.OnFailover,
	"DELETE /cube/snapshot":          apicall.OnFailover,
	"POST /cube/volume":              apicall.OnFailover,
	"POST /cube/volume/merge":        apicall.OnFailover,
	"POST /cube/volume/persist":      apicall.OnFailover,
}

// orderedPaths have repeatable writes that would undo a later write if they arrived after it.
var orderedPaths = []string{filesPath, "/cube/sandbox/pause", "/cube/sandbox/resume", "/cube/sandbox/update", "/cube/sandbox/timeout", "/cube/volume"}

// callerFor returns a caller that retries a request as far as that is safe. in is its JSON body, or nil.
func (c *Client) callerFor(method, path string, in any) apicall.Caller {
	path, _, _ = strings.Cut(path, "?")
	repeat, listed := repeatable[method+" "+path]
	if !listed && (method == http.MethodGet || submissionID(in) != "") {
		repeat = apicall.OnFailover
	}
	caller := c.caller.Repeating(repeat)
	caller.Ordered = slices.Contains(orderedPaths, path)
	return caller
}

// submissionID returns the idempotency key of a request that submits a build, or "".
func submissionID(in any) string {
	switch r := in.(type) {
	case FromImageRequest:
		return r.RequestID
	case BuildRequest:
		return r.RequestID
	case CommitRequest:
		return r.RequestID
	}
	return ""
}

// idempotencyKey returns the request ID of a create. A client that retries needs one.
func (c *Client) idempotencyKey(given string) string {
	if given != "" || c.caller.RetryTime <= 0 {
		return given
	}
	return "auto-" + strings.ToLower(rand.Text())
}

// remove deletes an object. If a retry fails with notFound, an earlier attempt has deleted it.
func (c *Client) remove(ctx context.Context, path string, in any, notFound *fault.Code) error {
	err := c.call(ctx, http.MethodDelete, path, in, nil)
	if s, ok := errors.AsType[*apicall.StatusError](err); ok && s.Repeated && errors.Is(err, notFound) {
		return nil
	}
	return err
}
