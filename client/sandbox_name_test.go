package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestAMasterWithoutNamesIsReported(t *testing.T) {
	t.Parallel()
	var deletes atomic.Int32
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // responds as 0.4.0 does
		switch r.Method {
		case http.MethodPost:
			_, _ = io.WriteString(w, `{"sandbox_id": "i1", "warnings": ["unknown field \"name\" was ignored"]}`)
		case http.MethodDelete:
			deletes.Add(1)
			_, _ = io.WriteString(w, `{}`)
		default:
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"error": {"code": "not_found", "message": "no such path"}}`)
		}
	}))
	defer master.Close()
	c := client.New(master.URL, "key")
	if _, err := c.FindSandbox(t.Context(), "dev"); !errors.Is(err, fault.Unsupported) {
		t.Errorf("find: %v", err)
	}
	for _, requestID := range []string{"", "own"} {
		_, err := c.CreateSandbox(t.Context(), client.SandboxCreateRequest{RequestID: requestID, TemplateID: "app", Name: "dev"})
		if !errors.Is(err, fault.Unsupported) || deletes.Load() != 1 || strings.Contains(err.Error(), "i1") != (requestID != "") {
			t.Errorf("a create with the request ID %q: %v, after %d deletes", requestID, err, deletes.Load())
		}
	}
}
