package apicall

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestSilentCallsShareTheirProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls, silence = 200, 10 * time.Second
		var probes atomic.Int64
		overloaded := &http.Transport{}
		overloaded.RegisterProtocol("test", transportFunc(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == PathReady {
				probes.Add(1)
			}
			<-r.Context().Done()
			return nil, r.Context().Err()
		}))
		ctx, cancel := context.WithTimeout(t.Context(), silence)
		defer cancel()
		var all sync.WaitGroup
		for range calls {
			all.Go(func() {
				c := Caller{Base: "test://127.0.0.1", HTTP: &http.Client{Transport: overloaded}} // as a frontend makes one for each request
				p := &progress{}
				p.addKeepAlive()
				c.watch(ctx, p, firstPatience, func() { t.Error("a call was abandoned although no replica is ready") })
			})
		}
		all.Wait()
		time.Sleep(probeTimeout) // simulated, for the last probe
		if n, most := probes.Load(), int64(silence/probeTimeout); n == 0 || n > most {
			t.Errorf("%d calls sent %d probes, want 1 to %d", calls, n, most)
		}
	})
}
