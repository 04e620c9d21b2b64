package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/paddock-dev/paddock/client"
)

// interrupting cancels a download at its first bytes, with a cause as a signal does.
type interrupting context.CancelCauseFunc

func (cancel interrupting) Write(p []byte) (int, error) {
	cancel(errors.New("interrupt signal received"))
	return len(p), nil
}

func TestInterruptedDownloadIsCancelled(t *testing.T) {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "first bytes")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	defer master.Close()
	c := client.New(master.URL, "k")
	for _, read := range []func(context.Context, string, string, io.Writer) error{c.ReadFile, c.ReadArchive} {
		ctx, cancel := context.WithCancelCause(t.Context())
		if err := read(ctx, "i1", "/a", interrupting(cancel)); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		cancel(nil)
	}
}
