package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestFloodOfHealthChecksTakesOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pings atomic.Int64
		answer := make(chan struct{})
		h := cloudHealth(func(context.Context) error {
			pings.Add(1)
			<-answer
			return nil
		})
		for range 32 {
			go h(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/healthz", nil))
		}
		synctest.Wait()
		if n := pings.Load(); n != 1 {
			t.Errorf("%d pings at once", n)
		}
		close(answer)
	})
}
