package combined

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// call is a request, and what the manual promises of it.
type call struct {
	what string
	// do runs in another goroutine, and may be repeated.
	do func() error
	// needs is what may be freed for it. It must finish without anything else.
	needs need
	// refusal is the code with which it must fail, and mayFail are those with which it may.
	refusal string
	mayFail []string
	// survivesCrash is set if it is safe to repeat after a lost response.
	survivesCrash bool
}

var (
	outages   = []string{"peer_unavailable", "host_unreachable", "host_busy", "server_stopping"}
	shortages = []string{"quota_exceeded", "no_capacity", "insufficient_capacity", "no_host", "wait_expired", "disk_full"}

	// errNotYet asks for another attempt.
	errNotYet = errors.New("not yet")
)

func codeOf(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code
	}
	return ""
}

func describe(what string, request any) string { return fmt.Sprintf("%s %s", what, asJSON(request)) }

// run makes a call, and reports whether it succeeded. A shortage that the model does not see is only
// retried, because the master's view of hosts lags. It fails the test if it lasts.
func (w *world) run(c call) bool {
	w.t.Helper()
	w.logf("%s", c.what)
	began, delays := time.Now(), backoff.New(10*time.Millisecond, 250*time.Millisecond)
	for {
		err := w.attempt(c, began)
		if err == nil {
			w.check(unless(c.refusal == "", "%s succeeded, want %s", c.what, c.refusal))
			return true
		}
		code := cmp.Or(codeOf(err), "error")
		w.logf("  %s: %v", code, err)
		switch {
		case code == c.refusal || slices.Contains(c.mayFail, code):
			return false
		case time.Since(began) > w.patience:
			w.failf("%s keeps failing: %v", c.what, err)
		case slices.Contains(shortages, code), errors.Is(err, errNotYet):
			w.makeRoom(c.needs, began)
		case w.draining, w.crashed: // both cut open calls
			w.helpMoves()
		case !slices.Contains(outages, code):
			w.failf("%s: %s: %v", c.what, code, err)
		}
		time.Sleep(delays.Next())
	}
}

func (w *world) attempt(c call, began time.Time) error {
	w.t.Helper()
	done := make(chan error, 1)
	go func() { done <- c.do() }()
	if w.crashNext && c.survivesCrash {
		time.Sleep(time.Duration(w.rng.IntN(30)) * time.Millisecond)
		w.restartMaster()
	}
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(100 * time.Millisecond):
		}
		if time.Since(began) > w.patience {
			w.readEvents()
			w.failf("%s does not finish, although it lacks nothing; the queue has %+v", c.what, w.queue(w.tenant))
		}
		w.makeRoom(c.needs, began)
	}
}

// must runs a call that needs no room.
func (w *world) must(what string, do func() error) {
	w.t.Helper()
	w.run(call{what: what, do: do})
}

func (w *world) refused(what, code string, do func() error) {
	w.t.Helper()
	w.run(call{what: what, refusal: code, do: do})
}
