// Package load keeps a site busy as its users would, and counts what fails. The clients have their
// default settings, and nothing here retries.
package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/cluster"
)

const (
	// pace is the time between two creates, and between two writes to a sandbox.
	pace = 500 * time.Millisecond
	// maxPending bounds the creates and the writes that wait for an answer.
	maxPending = 16
)

// Result is what the users saw.
type Result struct {
	Calls    int // requests, commands, terminals and runs of Paddock's clients
	Failures []error
	// Served has the times at which a command ran in a new sandbox, in order.
	Served []time.Time
	// Written counts the acknowledged writes, and Lost those of them that are missing.
	Written, Lost int
	SDK           SDKResult
}

// LongestGap returns the longest time between from and to in which no new sandbox ran a command.
func (r Result) LongestGap(from, to time.Time) (longest time.Duration) {
	for _, at := range append(slices.Clone(r.Served), to) {
		if at.After(from) && !at.After(to) {
			longest, from = max(longest, at.Sub(from)), at
		}
	}
	return longest
}

// Load is work in progress.
type Load struct {
	tb      testing.TB
	site    *site.Site
	stop    chan struct{}
	workers sync.WaitGroup
	finish  []func()

	mu      sync.Mutex
	result  Result
	written map[string][]string // file names by sandbox
}

// Start begins creates, writes, a command and a terminal on each host, a run, and calls of E2B's Python SDK.
// The site needs [site.Site.AddAgent].
func Start(tb testing.TB, s *site.Site) *Load {
	tb.Helper()
	l := &Load{tb: tb, site: s, stop: make(chan struct{}), written: map[string][]string{}}
	for _, m := range s.Hosts {
		id := m.CreateSandbox()
		l.written[id] = nil
		l.repeat(func(ctx context.Context, n int) { l.write(ctx, id, fmt.Sprint("w", n)) })
		l.converse(id, nil)
		l.converse(id, &client.TerminalSize{Columns: 80, Rows: 24})
	}
	l.startRun()
	l.startSDK()
	l.repeat(l.create)
	l.Settle()
	return l
}

// Settle waits until a few more sandboxes have been served.
func (l *Load) Settle() {
	l.tb.Helper()
	served := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.result.Served)
	}
	enough := served() + 4
	l.site.Eventually("creates", func() bool { return served() >= enough })
}

// Stop ends the work, and checks the writes.
func (l *Load) Stop() Result {
	l.tb.Helper()
	close(l.stop)
	l.workers.Wait()
	for _, finish := range l.finish {
		finish()
	}
	for id, names := range l.written {
		var found strings.Builder
		_, err := l.site.Master.Exec(l.tb.Context(), client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", "cd /tmp && grep -H . w*"}}, &found, io.Discard)
		l.site.Check(errors.Join(err, l.site.Master.DeleteSandbox(l.tb.Context(), id)))
		for _, name := range names {
			if l.result.Written++; !strings.Contains("\n"+found.String(), "\n"+name+":"+name+"\n") {
				l.result.Lost++
			}
		}
	}
	return l.result
}

// count records the outcome of a call, and reports whether it succeeded.
func (l *Load) count(what string, err error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.result.Calls++; err != nil {
		l.result.Failures = append(l.result.Failures, fmt.Errorf("%s %s: %w", time.Now().UTC().Format("15:04:05.000"), what, err))
	}
	return err == nil
}

// repeat calls do at a steady pace, without waiting for earlier calls, as independent users would.
func (l *Load) repeat(do func(ctx context.Context, n int)) {
	pending := make(chan struct{}, maxPending)
	l.workers.Go(func() {
		for n := 0; l.wait(); n++ {
			pending <- struct{}{}
			l.workers.Go(func() {
				defer func() { <-pending }()
				ctx, cancel := context.WithTimeout(l.tb.Context(), cluster.Patience)
				defer cancel()
				do(ctx, n)
			})
		}
	})
}

// wait pauses between two calls, and reports whether the work continues.
func (l *Load) wait() bool {
	select {
	case <-l.stop:
	case <-l.tb.Context().Done():
	case <-time.After(pace):
		return true
	}
	return false
}

func (l *Load) create(ctx context.Context, n int) {
	api := l.site.Master
	created, err := api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: cluster.Template, Timeout: new(int64(300))})
	if !l.count("create", err) {
		return
	}
	var out strings.Builder
	exit, err := api.Exec(ctx, client.ExecRequest{SandboxID: created.SandboxID, Command: []string{"sh", "-c", fmt.Sprint("echo ", n, " >>/tmp/once; cat /tmp/once")}}, &out, &out)
	if err == nil && (exit.Code != 0 || out.String() != fmt.Sprintln(n)) {
		err = fmt.Errorf("exit %d with %q", exit.Code, out.String())
	}
	if l.count("command", err) {
		l.mu.Lock()
		l.result.Served = append(l.result.Served, time.Now())
		l.mu.Unlock()
	}
	l.count("delete", api.DeleteSandbox(ctx, created.SandboxID))
}

func (l *Load) write(ctx context.Context, id, name string) {
	if _, err := l.site.Master.WriteFile(ctx, id, "/tmp/"+name, strings.NewReader(name+"\n")); l.count("write", err) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.written[id] = append(l.written[id], name)
	}
}
