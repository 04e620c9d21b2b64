package model

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
	"github.com/paddock-dev/paddock/test/testkit"
)

// memory is what the test knows beside the database.
type memory struct {
	states []*State // all that explain the answers so far; nearly always one
	sent   []Call
	turns  map[ID]ws.TurnID
	serial int
	log    []porcupine.Operation
}

func (m memory) fork() memory {
	m.sent, m.log, m.turns = slices.Clip(m.sent), slices.Clip(m.log), maps.Clone(m.turns)
	return m
}

// history is a series of rounds. The calls of one round run concurrently, and
// the database's clock moves only between rounds.
type history struct {
	memory
	t       *testing.T
	seed    int
	rand    *rand.Rand
	dsn     string
	db      *store.Store
	shared  *cloud.Store // of the writes that may form groups
	ticks   atomic.Int64 // orders the beginnings and ends of calls
	reached *coverage
}

// failPoints keeps other histories out while one has a fail point armed: those
// belong to the process.
var failPoints sync.RWMutex

func newHistory(t *testing.T, seed int, dsn string, from memory, reached *coverage) *history {
	h := &history{memory: from.fork(), t: t, seed: seed, dsn: dsn, reached: reached}
	t.Cleanup(h.close)
	h.reopen()
	return h
}

func blank() memory { return memory{states: []*State{{}}, turns: map[ID]ws.TurnID{}} }

var must = testkit.Must

func (h *history) close() {
	if h.db != nil {
		must(h.t, h.db.Close())
	}
}

func (h *history) onMariaDB() bool { return strings.HasPrefix(h.dsn, "mysql:") }

// reopen restarts the store. MariaDB's clock is held by a session variable, and
// SQLite's is the virtual one of synctest.
func (h *history) reopen() {
	h.close()
	dsn := h.dsn
	if h.onMariaDB() {
		dsn += fmt.Sprint("?timestamp=", origin+h.states[0].now)
	}
	var err error
	h.db, err = store.Open(h.t.Context(), store.Options{DSN: dsn, AutoMigrate: true})
	must(h.t, err)
	h.shared = &cloud.Store{DB: h.db, Signals: h, CallTimeout: 5 * time.Minute}
}

// Publish takes the signals of the shared Store, whose calls begin no operation.
func (h *history) Publish(s ws.Signal) {
	if s.Kind == ws.OperationAvailable {
		h.t.Errorf("seed %d: a write has queued operation %s", h.seed, s.ID)
	}
}

func (h *history) wait(seconds int64) {
	if h.round(Call{Action: "Wait", Number: seconds}); h.onMariaDB() {
		h.reopen()
		return
	}
	time.Sleep(time.Duration(seconds) * time.Second)
}

// depths is the number of starting states. The nth is n steps of good behaviour deep.
const depths = 125

func depthOf(seed int) int { return seed * 37 % depths }

func (h *history) prepare() {
	h.rand = rand.New(rand.NewPCG(uint64(depthOf(h.seed)), 0))
	must(h.t, h.exchange(Call{}).foundTenant())
	for range depthOf(h.seed) {
		h.cooperate()
	}
}

func (h *history) cooperate() {
	c, ok := h.userCall()
	if w := h.focus(); !ok || w.ID != "" && h.chance(70) {
		c = h.call(h.due(w), w)
	}
	h.round(c)
}

// play runs random rounds, of which about concurrent in a hundred have several calls.
func (h *history) play(rounds, concurrent int) {
	h.rand = rand.New(rand.NewPCG(uint64(h.seed), 1))
	for range rounds {
		switch n := h.rand.IntN(100); {
		case h.chance(concurrent):
			h.round(h.rivals()...)
		case n < 1:
			h.reopen()
			h.reached.add("fault store_restart")
		case n < 8:
			left := max(2, h.states[0].lease.Until-h.states[0].now)
			h.wait(pick(h, 1, 1, 9, 10, 20, left-1, left-1, left, 30, retryFor))
		case n < 12:
			h.interrupt()
		case n < 25:
			h.cooperate()
		default:
			h.round(h.anyCall(h.focus()))
		}
	}
	h.round(Call{Action: "Audit"})
}

func (h *history) timed(c Call, send func(Call) Answer) porcupine.Operation {
	return porcupine.Operation{Input: c, Call: h.ticks.Add(1), Output: send(c), Return: h.ticks.Add(1)}
}

func (h *history) round(calls ...Call) {
	failPoints.RLock()
	defer failPoints.RUnlock()
	ops := make([]porcupine.Operation, len(calls))
	var all sync.WaitGroup
	for i := 1; i < len(calls); i++ {
		all.Go(func() { ops[i] = h.timed(calls[i], h.send) })
	}
	ops[0] = h.timed(calls[0], h.send)
	all.Wait()
	h.check(ops...)
}

// dueWrite returns a write that is safe to send again.
func (h *history) dueWrite() Call {
	w := h.focus()
	action := h.due(w)
	if replayable[action] == nil {
		action = "ReportNodeStatus"
	}
	c := h.call(action, w)
	c.Submission = h.fresh("s")
	return c
}

// interrupt fails a write just before its commit, which must leave nothing, or
// just after it, which loses the reply: the resend must then bring that reply.
func (h *history) interrupt() {
	c, point := h.dueWrite(), pick(h, "control.written", "control.committed")
	failPoints.Lock()
	defer failPoints.Unlock()
	disarm := fail.Arm(point, "error")
	op := h.timed(c, h.send)
	disarm()
	switch lost := op.Output.(Answer); {
	case lost.Code == injected && point == "control.committed":
		resend := h.timed(c, h.send)
		op.Output = Answer{Records: resend.Output.(Answer).Records, Queued: lost.Queued}
		h.check(op)
		h.check(resend)
		h.reached.add("fault lost_reply")
	case lost.Equal(Answer{Code: injected}):
		h.sent, h.log = append(h.sent, c), append(h.log, op)
		h.reached.add("fault rollback")
	default:
		h.check(op)
	}
}

// path is a state with the cases that led to it in this round.
type path struct {
	*State
	notes []string
}

// check has porcupine find the orders in which the model gives a round's
// answers. Rounds do not overlap, so the history is linearizable if each round
// is from a state that the one before can end in. To learn all those states, a
// last operation notes its state and fails, which makes the search go on.
func (h *history) check(ops ...porcupine.Operation) {
	var ends []*State
	var notes []string
	spec := porcupine.Model{
		Equal: func(a, b any) bool { return reflect.DeepEqual(a.(path).State, b.(path).State) },
		Step: func(state, input, output any) (bool, any) {
			p := state.(path)
			if input == nil {
				if !slices.ContainsFunc(ends, func(s *State) bool { return reflect.DeepEqual(s, p.State) }) {
					ends, notes = append(ends, p.State), p.notes
				}
				return false, p
			}
			c, got := input.(Call), output.(Answer)
			out := p.Apply(c, got, len(ops) > 1 && h.onMariaDB())
			return out.Answer.Equal(got), path{out.Next, append(slices.Clip(p.notes), caseOf(p.State, c, out))}
		},
	}
	for _, from := range h.states {
		spec.Init = func() any { return path{State: from} }
		porcupine.CheckOperations(spec, append(slices.Clip(ops), porcupine.Operation{Call: math.MaxInt64 - 1, Return: math.MaxInt64}))
	}
	if len(ends) == 0 {
		h.fail(ops)
	}
	h.states, h.log = ends, append(h.log, ops...)
	for i, op := range ops {
		if c := op.Input.(Call); c.Controller != "" && c.Action != "Request" && c.Action != "Retry" {
			h.sent = append(h.sent, c)
		}
		if slices.ContainsFunc(ops[:i], func(o porcupine.Operation) bool { return o.Call < op.Return && op.Call < o.Return }) {
			notes = append(notes, "fault overlap")
		}
	}
	h.reached.add(notes...)
}

func caseOf(before *State, c Call, out Outcome) string {
	if out.Note == "stale_controller" && orZero(before.submissions[c.Submission]).call == c {
		return c.Action + " fenced_replay"
	}
	return c.Action + " " + out.Note
}

func (h *history) fail(ops []porcupine.Operation) {
	var b strings.Builder
	for _, op := range h.log {
		fmt.Fprintf(&b, "%v: %s\n", op.Input, cmp.Or(op.Output.(Answer).Code, "ok"))
	}
	fmt.Fprintf(&b, "MODEL_SEED=%d MODEL_HISTORIES=1: no order of these calls explains their answers:\n", h.seed)
	for _, op := range ops {
		want := h.states[0].Apply(op.Input.(Call), op.Output.(Answer), false).Answer
		fmt.Fprintf(&b, "[%d, %d] %+v\n  server:       %v\n  model, alone: %v\n", op.Call, op.Return, op.Input, op.Output, want)
	}
	h.t.Fatal(b.String())
}
