package client_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
)

func TestExecWithOpenInputEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	silent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // as a reverse proxy without WebSockets
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		}
		_, _ = bufio.NewReader(r.Body).ReadString('\n') // then the client waits for input
		cancel()
		_, _ = io.Copy(io.Discard, r.Body) // until the client leaves
	}))
	defer silent.Close()
	open, hold := io.Pipe()
	defer hold.Close()
	rescue := time.AfterFunc(30*time.Second, func() { _ = hold.Close() })
	_, err := client.New(silent.URL, "key").ExecWithStreams(ctx, client.ExecRequest{}, client.ExecStreams{Stdin: open})
	if inTime := rescue.Stop(); err == nil || !inTime {
		t.Errorf("%v; returned before the input ended: %t", err, inTime)
	}
}
