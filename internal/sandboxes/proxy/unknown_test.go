package proxy

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// prefixSource knows the IDs that start with "real".
type prefixSource struct {
	Source
	calls atomic.Int64
}

func madeUp(id string) bool { return !strings.HasPrefix(id, "real") }

func (s *prefixSource) Route(_ context.Context, id string) (roleapi.Route, error) {
	if s.calls.Add(1); madeUp(id) {
		return roleapi.Route{}, fault.SandboxNotFound
	}
	return roleapi.Route{SandboxID: id, Status: "RUNNING"}, nil
}

func (s *prefixSource) Known(_ context.Context, ids []string) ([]string, error) {
	s.calls.Add(1)
	return slices.DeleteFunc(slices.Clone(ids), madeUp), nil
}

func TestUnknownIDsShareCallsAndHideNoSandbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &prefixSource{}
		routes := newRouteCache(source, slog.New(slog.DiscardHandler))
		var requests sync.WaitGroup
		for i := range 5000 {
			id, want := strconv.Itoa(i), error(fault.SandboxNotFound)
			if i%500 == 0 {
				id, want = "real"+id, nil
			}
			requests.Go(func() {
				if _, err := routes.getOrStale(t.Context(), id); !errors.Is(err, want) {
					t.Errorf("%s: %v", id, err)
				}
			})
			time.Sleep(100 * time.Microsecond)
		}
		if requests.Wait(); source.calls.Load() > 150 {
			t.Errorf("the master got %d calls", source.calls.Load())
		}
	})
}

func TestUnknownIDsAndEndedSandboxesEvictNoFallback(t *testing.T) {
	routes := newRouteCache(&prefixSource{}, slog.New(slog.DiscardHandler))
	routes.put("real", roleapi.Route{Status: "RUNNING"}, nil, version{})
	for i := range maxRoutes * 3 / 2 {
		routes.put("unknown"+strconv.Itoa(i), roleapi.Route{}, fault.SandboxNotFound, version{})
		routes.put("ended"+strconv.Itoa(i), roleapi.Route{Status: "TERMINATED"}, nil, version{})
	}
	if _, usable := routes.fallbackLocked("real"); !usable || len(routes.entries) > 60_000 {
		t.Errorf("the route is kept: %t, among %d", usable, len(routes.entries))
	}
}
