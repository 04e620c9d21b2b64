package dockerapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// A call that has found a container just before its removal must not wait for the sandbox to return.
func TestCallsOfARemovedContainerAreNotRepeated(t *testing.T) {
	master := httptest.NewServer(http.NotFoundHandler())
	defer master.Close()
	ctx, remove := context.WithCancel(t.Context())
	g := newGuest(ctx, client.New(master.URL, "key"), &client.Sandbox{SandboxID: "i1"})
	remove()
	if err := g.call(t.Context(), containerlink.PathWatch, containerlink.Watch{Version: -1}, nil); err == nil || g.down.Load() {
		t.Errorf("the call returned %v, and was repeated: %v", err, g.down.Load())
	}
}
