package master_test

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// jsonList joins n copies of text, in each of which a number replaces #.
func jsonList(n int, text string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = strings.ReplaceAll(text, "#", strconv.FormatInt(int64(i), 36))
	}
	return strings.Join(parts, ",")
}

func waitingBatch(members int, fields string) string {
	return `{"wait":3600,"requests":[` + jsonList(members, `{"template_id":"app","containers":[{"resources":{"cpu":"100m"}}],`+fields+`}`) + `]}`
}

func longVariables(of string, size int) string {
	return `"create_time_env_vars":{` + jsonList(8, `"V#":"`+strings.Repeat(of, size)+`"`) + `}`
}

// flood holds requests open on a master whose tenants have no quota left.
type flood struct {
	*rig
	ctx  context.Context
	open sync.WaitGroup
}

func newFlood(t *testing.T) *flood {
	r, _ := smallRig(t, sqlite(t), 64, func(c *config.Config) { c.Master.TransitionTimeout = time.Hour })
	f := &flood{rig: r, ctx: t.Context()}
	t.Cleanup(f.open.Wait)
	return f
}

// fullTenant returns a tenant with an idle sandbox, and the sandbox that keeps it from waking.
func (f *flood) fullTenant(name string) (u tenantUser, idle, running string) {
	u = f.tenantUser(name, client.TenantQuota{CPUMillis: 4000})
	idle = u.sandbox(waitingCreate("4000m"))
	must(f.t, errOf(u.PauseSandbox(f.ctx, client.PauseRequest{SandboxID: idle})))
	f.update(func(ctx context.Context, tx *store.Tx) error {
		return errOf(tx.Exec(ctx, `UPDATE sandbox SET wish = ?, reason = ? WHERE id = ?`, []byte(`{"idle":true}`), []byte("idle"), idle))
	})
	return u, idle, u.sandbox(waitingCreate("4000m"))
}

func (f *flood) send(u tenantUser, path, body string) <-chan int {
	status := make(chan int, 1)
	f.open.Go(func() { status <- f.statusOf(f.ctx, u.key, path, body) })
	return status
}

// fill repeats a request until the master refuses it, and returns how many wait in the named function.
func (f *flood) fill(u tenantUser, path, body, function string) int {
	stacks := make([]byte, 8<<20)
	waiting := func() int { return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte(function+"(")) }
	for n := range 150 {
		before := waiting()
		status := f.send(u, path, body)
		testkit.Eventually(f.t, "the request waits or ends", func() bool { return len(status) > 0 || waiting() > before })
		if len(status) > 0 {
			if got := <-status; got != http.StatusTooManyRequests {
				f.t.Fatalf("request %d to %s got status %d", n, path, got)
			}
			return n
		}
	}
	f.t.Fatalf("%s refused no request", path)
	return 0
}

func (f *flood) fillCreates(u tenantUser, body string) int {
	return f.fill(u, roleapi.PathSandboxBatch, body, "backlog.(*Backlog).Wait")
}

func (f *flood) fillCalls(u tenantUser, body string) int {
	return f.fill(u, roleapi.PathSandboxExec, body, "access.(*Service).use")
}

func largeExec(id string) string {
	return `{"sandbox_id":"` + id + `","command":["echo"],"stdin":"` + strings.Repeat("AAAA", 1<<20) + `"}`
}

// These tests inspect the whole process, so they are not parallel.
func TestWaitingRequestsShareMemory(t *testing.T) {
	f, batch := newFlood(t), waitingBatch(4, longVariables("x", 120_000))
	u, idle, running := f.fullTenant("first")
	other, _, _ := f.fullTenant("second")
	if f.fillCreates(u, batch) == 0 || f.fillCreates(other, batch) == 0 || f.fillCalls(u, largeExec(idle)) == 0 {
		t.Fatal("one tenant's creates left no room for another's, or for a wake-up")
	}
	if status := <-f.send(u, roleapi.PathSandboxExec, largeExec(running)); status != http.StatusOK {
		t.Errorf("a command in a running sandbox got status %d", status)
	}
	must(t, errOf(u.PauseSandbox(f.ctx, client.PauseRequest{SandboxID: running})))
	must(t, u.DeleteSandbox(f.ctx, running))
}

func TestLargeCommandsForAnIdleSandboxTakeTurns(t *testing.T) {
	f := newFlood(t)
	u, idle, running := f.fullTenant("team")
	body := strings.Replace(largeExec(idle), "AAAA", strings.Repeat("AAAA", 6<<20), 1)
	must(t, u.DeleteSandbox(f.ctx, running))
	for _, status := range []<-chan int{f.send(u, roleapi.PathSandboxExec, body), f.send(u, roleapi.PathSandboxExec, body)} {
		if got := <-status; got != http.StatusOK {
			t.Errorf("got status %d", got)
		}
	}
}

func TestWaitingRequestsStayWithin256MB(t *testing.T) {
	tier.Long(t)
	liveHeap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for name, batch := range map[string]string{
		"long variables": waitingBatch(1, longVariables("x", 120_000)),
		"escaped text":   waitingBatch(4, longVariables("&", 20_000)),
		"many variables": waitingBatch(4, `"create_time_env_vars":{`+jsonList(7200, `"#":""`)+`}`),
		"repeated keys":  waitingBatch(1, longVariables("x", 120_000)+`,"labels":{`+jsonList(60_000, `"a":""`)+`}`),
		"labels":         waitingBatch(40, `"labels":{`+jsonList(64, `"#":"`+strings.Repeat("x", 256)+`"`)+`}`),
	} {
		t.Run(name, func(t *testing.T) {
			f, execs := newFlood(t), map[tenantUser]string{}
			for i := range 6 {
				u, idle, _ := f.fullTenant(fmt.Sprint("team", i))
				execs[u] = largeExec(idle)
			}
			before, creates, calls := liveHeap(), 0, 0
			for u, exec := range execs {
				creates += f.fillCreates(u, batch)
				calls += f.fillCalls(u, exec)
			}
			added := (liveHeap() - before) / 1e6
			if t.Logf("%d batches and %d commands wait, and add %d MB", creates, calls, added); added > 256 {
				t.Fail()
			}
			runtime.KeepAlive(execs)
		})
	}
}
