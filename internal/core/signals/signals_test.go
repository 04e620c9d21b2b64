package signals

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspace"
	"github.com/paddock-dev/paddock/test/service"
)

// controller is the far end of a stream.
type controller struct {
	deposed atomic.Bool
	opened  chan struct{}
	got     chan string
	err     error // of Watch, once got is closed
}

func (c *controller) CheckLease(context.Context) error {
	if c.deposed.Load() {
		return fault.StaleController
	}
	return nil
}

func (c *controller) Opened() error                 { close(c.opened); return nil }
func (c *controller) Send(s workspace.Signal) error { c.got <- s.ID; return nil }

// rest reads until the stream ends.
func (c *controller) rest() (ids []string) {
	for id := range c.got {
		ids = append(ids, id)
	}
	return ids
}

// watch opens a stream that blocks after room unread signals.
func watch(t *testing.T, h *Hub, room int) *controller {
	c := &controller{opened: make(chan struct{}), got: make(chan string, room)}
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		c.err = h.Watch(ctx, c)
		close(c.got)
	}()
	<-c.opened
	t.Cleanup(func() { c.rest() })
	return c
}

func work(id string) workspace.Signal { return workspace.Signal{Kind: workspace.WorkAvailable, ID: id} }

// overflow returns a watcher that is stuck in one Send, with a full buffer.
func overflow(t *testing.T) (*Hub, *controller) {
	h := New(Options{Redis: config.Redis{Addr: "127.0.0.1:1"}}) // never run, so its queue fills too
	c := watch(t, h, 0)
	for range 3 * buffer {
		h.Publish(work("w"))
		synctest.Wait()
	}
	return h, c
}

func TestSlowWatcherBlocksNoCommitAndStillDrains(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := overflow(t)
		h.Drain()
		if n := len(c.rest()); n != buffer+1 || c.err != nil {
			t.Errorf("%d signals, then %v", n, c.err)
		}
	})
}

func TestHandoverOvertakesAFullBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, c := overflow(t)
		c.deposed.Store(true)
		h.Publish(workspace.Signal{Kind: workspace.LeaseChanged})
		if n := len(c.rest()); n != 1 || !errors.Is(c.err, fault.StaleController) {
			t.Errorf("%d signals, then %v", n, c.err)
		}
	})
}

func TestWatchersAreBounded(t *testing.T) {
	h := New(Options{})
	var last *controller
	for range maxWatchers {
		last = watch(t, h, 0)
	}
	if err := h.Watch(t.Context(), &controller{}); !errors.Is(err, fault.WatchUnavailable) {
		t.Fatal(err)
	}
	last.deposed.Store(true)
	h.Publish(workspace.Signal{Kind: workspace.LeaseChanged})
	last.rest()
	if _, err := h.subscribe(); err != nil {
		t.Errorf("an ended stream keeps its place: %v", err)
	}
}

func TestPollingAnnouncesEachCommitOnce(t *testing.T) {
	for _, relayed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var rows []workspacedb.Waiting
			commit := func(id, mark string) {
				mu.Lock()
				defer mu.Unlock()
				rows = append(rows, workspacedb.Waiting{Signal: work(id), Mark: mark})
			}
			h := New(Options{Poll: time.Second})
			h.relayed.Store(relayed)
			h.waiting = func(context.Context) ([]workspacedb.Waiting, error) {
				mu.Lock()
				defer mu.Unlock()
				return slices.Clone(rows), nil
			}
			commit("before the stream", "1")
			c := watch(t, h, 99)
			commit("local", "1")
			h.Publish(work("local"))
			commit("published just after the poll", "1")
			commit("remote", "1")
			time.Sleep(time.Second + grace/2)
			h.Publish(work("published just after the poll"))
			time.Sleep(time.Minute)
			h.Publish(work("remote")) // long after polling sent it
			commit("local", "2")      // this time by another process
			time.Sleep(time.Minute)
			commit("local", "3")
			h.Publish(work("local")) // taken for the late publication of 2, so left to polling
			time.Sleep(time.Minute)
			h.Drain()
			if got, want := c.rest(), []string{"local", "published just after the poll", "remote", "local", "local"}; !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestAPolledSignalDoesNotHoldBackTheNextCommit(t *testing.T) {
	for _, relayed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var mark, polls atomic.Int64
			h := New(Options{Poll: pollWithRedis})
			h.relayed.Store(relayed)
			h.waiting = func(context.Context) ([]workspacedb.Waiting, error) {
				polls.Add(1)
				return []workspacedb.Waiting{{Signal: work("w"), Mark: strconv.FormatInt(mark.Load(), 10)}}, nil
			}
			c := watch(t, h, 99)
			oneEach := func(when string, after time.Duration) {
				time.Sleep(after)
				if got := int64(len(c.got)); got != mark.Load() {
					t.Errorf("relayed %t, %s: %d signals for %d commits", relayed, when, got, mark.Load())
				}
			}
			commit := func() { mark.Add(1); h.Publish(work("w")) }
			mark.Add(1)
			oneEach("found by polling", pollWithRedis+2*grace)
			for range 3 {
				commit()
				oneEach("published afterwards", 3*grace)
			}
			before := polls.Load()
			h.Publish(work("w"))
			oneEach("the first one is published late", pollWithRedis/2)
			if n := polls.Load() - before; n != 1 {
				t.Errorf("relayed %t: %d polls for one late publication", relayed, n)
			}
			oneEach("in the end", time.Minute)
		})
	}
}

func TestRedisRelaysOnceIgnoresNoiseAndReconnects(t *testing.T) {
	o := Options{Redis: config.Redis{Addr: service.Redis(t)}}
	admin := redis.NewClient(&redis.Options{Addr: o.Redis.Addr, ReadTimeout: time.Minute})
	defer admin.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	a, b := New(o), New(o)
	running.Go(func() { _ = a.Run(ctx) })
	running.Go(func() { _ = b.Run(ctx) })
	watchers := []*controller{watch(t, a, 9), watch(t, b, 9)}
	await := func(relayed bool) {
		for tick := time.Tick(5 * time.Millisecond); a.Relayed() != relayed || b.Relayed() != relayed; <-tick {
			if ctx.Err() != nil {
				t.Fatalf("Relayed did not become %t", relayed)
			}
		}
	}
	command := func(words ...any) {
		if err := admin.Do(ctx, words...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	relay := func(from *Hub, id string) {
		from.Publish(work(id))
		for _, c := range watchers {
			if got := <-c.got; got != id {
				t.Fatalf("got %q, want %q", got, id)
			}
		}
	}
	await(true)
	command("PUBLISH", channel, "x unknown_kind 1")
	command("PUBLISH", channel, "x work_available \xff")
	relay(a, "1")
	relay(b, "2")
	command("ACL", "SETUSER", "default", "resetchannels") // disconnects subscribers and keeps them out
	await(false)
	command("ACL", "SETUSER", "default", "allchannels")
	await(true)
	relay(a, "3")
}
