package client_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
)

func TestUnansweredForwardEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // as a reverse proxy without WebSockets
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		}
		cancel()
		_, _ = io.Copy(io.Discard, r.Body) // until the client leaves
	}))
	defer silent.Close()
	ended := make(chan error, 1)
	go func() {
		_, err := client.New(silent.URL, "key").DialPort(ctx, "box", 80)
		ended <- err
	}()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("a connection without an answer")
		}
	case <-time.After(30 * time.Second):
		t.Error("DialPort outlives its context")
	}
}
