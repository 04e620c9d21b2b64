package model

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/anishathalye/porcupine"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// fullRun is the number of histories when the tests run whole. From there on,
// a case that was not reached is a failure.
const fullRun = 10_000

// seeds returns one seed for every so many histories. MODEL_HISTORIES and
// MODEL_SEED override their number and the first seed.
func seeds(t *testing.T, histories, every int) (list []int, full bool) {
	setting := func(name string, usual any) int {
		n, err := strconv.ParseUint(cmp.Or(os.Getenv(name), fmt.Sprint(usual)), 10, 40)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return int(n)
	}
	if tier.Full() {
		histories = fullRun
	}
	from, n := setting("MODEL_SEED", tier.Seed(t)), setting("MODEL_HISTORIES", histories)
	for i := range max(1, (n+every-1)/every) {
		list = append(list, from+i)
	}
	return list, n >= fullRun
}

// onSQLite runs fn in virtual time on a database file with this content. It is
// in memory where that can be had: syncing a disk would be most of the time.
func onSQLite(t *testing.T, content []byte, fn func(t *testing.T, file string)) {
	synctest.Test(t, func(t *testing.T) {
		dir, err := os.MkdirTemp("/dev/shm", "paddock-model")
		if err != nil {
			dir = t.TempDir()
		}
		t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
		file := filepath.Join(dir, "model.db")
		must(t, os.WriteFile(file, content, 0o600))
		fn(t, file)
	})
}

// image ends a history and returns its database.
func (h *history) image(file string) []byte {
	h.close()
	content, err := os.ReadFile(file)
	must(h.t, err)
	return content
}

func TestSQLite(t *testing.T) {
	all, full := seeds(t, tier.Size(6, 2000, 2000), 1)
	reached := newCoverage(t, len(all), full, essentialCases, rareCases, everyWrite())
	var migrated []byte
	onSQLite(t, nil, func(t *testing.T, file string) {
		migrated = newHistory(t, 0, "sqlite:"+file, blank(), reached).image(file)
	})
	failed := t.Failed
	for i, seed := range all[:min(len(all), depths)] {
		t.Run(fmt.Sprint("depth ", depthOf(seed)), func(t *testing.T) {
			if t.Parallel(); failed() {
				return
			}
			var prepared []byte
			var known memory
			onSQLite(t, migrated, func(t *testing.T, file string) {
				h := newHistory(t, seed, "sqlite:"+file, blank(), reached)
				h.prepare()
				prepared, known = h.image(file), h.memory
			})
			for ; i < len(all) && !failed(); i += depths {
				onSQLite(t, prepared, func(t *testing.T, file string) { newHistory(t, all[i], "sqlite:"+file, known, reached).play(16, 12) })
			}
		})
	}
}

func TestMariaDB(t *testing.T) {
	all, full := seeds(t, tier.Size(6, 2000, 2000), 200)
	reached := newCoverage(t, len(all), full, essentialCases, []string{"fault database_restart cut_off overtaken"})
	server := service.OwnMariaDB(t)
	for _, seed := range all {
		h := newHistory(t, seed, server.DSN, blank(), reached)
		h.empty()
		if h.prepare(); seed%20 == 1 {
			h.restartDatabase(server)
		}
		h.overtake()
		h.play(60, 60)
		h.close()
	}
}

func (h *history) empty() {
	const tables = `thread_command thread_entry run receipt execution node effect operation workspace project
		plugin_catalog tenant_member tenant submission lease`
	must(h.t, h.db.Update(h.t.Context(), func(tx *store.Tx) error {
		for table := range strings.FieldsSeq(tables) {
			if _, err := tx.Exec(h.t.Context(), "DELETE FROM "+table); err != nil {
				return err
			}
		}
		return nil
	}))
}

// overtake holds a write up behind its lease check while a successor takes the
// lease and reads everything. If the write still commits, no order explains that
// read. Chance alone hardly ever makes this schedule.
func (h *history) overtake() {
	const waiters = `SELECT 1 FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND info LIKE '%FOR UPDATE%'`
	ctx, c, successor := h.t.Context(), h.dueWrite(), h.asHolder("AcquireLease")
	successor.Instance = h.fresh("i")
	var write, acquire, audit porcupine.Operation
	var writer sync.WaitGroup
	var answered atomic.Bool
	err := h.db.Update(ctx, func(tx *store.Tx) error {
		_, err := tx.Exec(ctx, "UPDATE workspace SET rev = rev")
		writer.Go(func() {
			write = h.timed(c, h.send)
			answered.Store(true)
		})
		for waits := false; err == nil && !waits && !answered.Load(); { // the call's own deadline bounds this
			waits, err = tx.Row(ctx, waiters, nil, new(int))
		}
		acquire, audit = h.timed(successor, h.send), h.timed(Call{Action: "Audit"}, h.send)
		return err
	})
	writer.Wait()
	must(h.t, err)
	if h.check(write, acquire, audit); write.Return > audit.Return {
		h.reached.add("fault overtaken")
	}
}

// restartDatabase stops the server beneath writes that are sent over and over.
// Each is resent once it is back, and must have taken effect once at most.
func (h *history) restartDatabase(server *service.MariaDBServer) {
	const writers, mostTries = 4, 100_000
	ops, answered := make([]porcupine.Operation, writers), make([]*Answer, writers)
	var all sync.WaitGroup
	defer all.Wait()
	for i := range ops {
		c := h.dueWrite()
		for c.State == "agent_session_ended" { // only a signal names the operation that it begins, and that may be lost
			c = h.dueWrite()
		}
		ops[i] = porcupine.Operation{Input: c, Call: h.ticks.Add(1)}
		all.Go(func() {
			for range mostTries {
				switch a := h.send(c); a.Code {
				case "store_unavailable":
					h.reached.add("fault cut_off")
					return
				case "":
					answered[i] = cmp.Or(answered[i], &a)
				default:
					if strings.Contains(a.Code, " ") {
						h.t.Errorf("seed %d: an outage is reported as %s", h.seed, a.Code)
						return
					}
				}
			}
		})
	}
	server.Stop(h.t)
	all.Wait()
	server.Start(h.t)
	for i, op := range ops {
		a := h.send(op.Input.(Call))
		if ops[i].Output, ops[i].Return = a, h.ticks.Add(1); answered[i] != nil && !answered[i].Equal(a) {
			h.t.Fatalf("seed %d: %+v was answered %v before the restart and %v after it", h.seed, op.Input, *answered[i], a)
		}
	}
	h.check(ops...)
	h.round(Call{Action: "Audit"})
	h.reached.add("fault database_restart")
}
