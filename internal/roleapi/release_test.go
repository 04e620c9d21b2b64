package roleapi_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func TestOnlyPaddocksOwnNotFoundMeansAnOldMaster(t *testing.T) {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	noRoute := func(w http.ResponseWriter, r *http.Request) {
		serve.WriteError(w, r, fault.New(fault.NotFound, "no such path"))
	}
	for name, c := range map[string]struct {
		handler        http.HandlerFunc
		check, require error
	}{
		"an old master":               {noRoute, fault.OlderVersionRunning, fault.OlderVersionRunning},
		"a recent master":             {status(http.StatusMethodNotAllowed), nil, nil},
		"a balancer without the path": {status(http.StatusNotFound), nil, nil},
		"a balancer without a master": {status(http.StatusBadGateway), nil, fault.PeerUnavailable},
	} {
		url, _ := recordingServer(t, c.handler)
		master := roleapi.NewHostClient(url, "token")
		if err := master.CheckRelease(t.Context()); !errors.Is(err, c.check) {
			t.Errorf("checking %s: got %v, want %v", name, err, c.check)
		}
		if err := master.RequireRelease(t.Context()); !errors.Is(err, c.require) {
			t.Errorf("requiring %s: got %v, want %v", name, err, c.require)
		}
	}
}
