package e2b_test

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// These tests need a master that fails on demand. test/e2b has the real one.

// create sends a create through the API to master.
func create(t *testing.T, cfg config.Config, master http.HandlerFunc, header http.Header) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(http.MethodPost, "/v2/sandboxes", strings.NewReader(`{"templateID":"base"}`))
	r.Header = header
	return send(t, cfg, master, r)
}

func send(t *testing.T, cfg config.Config, master http.HandlerFunc, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	server := httptest.NewServer(master)
	defer server.Close()
	cfg.Master.Addr = server.URL
	h, err := e2b.New(e2b.Deps{Config: cfg, Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestQueuedBuildIsBuilding(t *testing.T) {
	w := send(t, config.Default(), func(w http.ResponseWriter, _ *http.Request) {
		serve.WriteJSON(w, http.StatusOK, client.JobResponse{Job: &client.Job{JobID: "job-1", Status: client.StatusPending}})
	}, httptest.NewRequest(http.MethodGet, "/templates/a/builds/job-1/status", nil))
	if !strings.Contains(w.Body.String(), `"status":"building"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestOnlyHarborsEmptyNetworkUpdateAllowsTheInternet(t *testing.T) {
	for _, c := range []struct {
		trial, update string
		setting, want bool
	}{{"a", "{}", true, true}, {"a", "{}", false, false}, {"", "{}", true, false}, {"a", `{"denyOut":[]}`, true, false}} {
		cfg, internet := config.Default(), c.want
		cfg.E2B.InternetAccess = c.setting
		w := send(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				var req client.SandboxUpdateRequest
				if err := json.NewDecoder(r.Body).Decode(&req); err != nil || *req.Network.AllowInternetAccess != internet {
					t.Errorf("the update does not set internet access to %v (%v)", internet, err)
				}
			}
			serve.WriteJSON(w, http.StatusOK, client.SandboxResponse{Sandbox: &client.Sandbox{
				Labels: map[string]string{"harbor.trial_name": c.trial}, Network: &client.NetworkConfig{AllowInternetAccess: new(false)},
			}})
		}, httptest.NewRequest(http.MethodPut, "/sandboxes/i000000000000000000000000/network", strings.NewReader(c.update)))
		if w.Code != http.StatusNoContent {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}

func TestAnExpiredWaitIsWhatHarborWaitsOn(t *testing.T) {
	w := create(t, config.Default(), func(w http.ResponseWriter, r *http.Request) {
		serve.WriteError(w, r, fault.New(fault.WaitExpired, "no room"))
	}, http.Header{})
	if w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "" || !strings.Contains(w.Body.String(), "maximum number of concurrent") {
		t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
	}
}

func TestShouldRetry(t *testing.T) {
	failWith := func(code *fault.Code) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) { serve.WriteError(w, r, fault.New(code, "failed")) }
	}
	disconnect := func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}
	for name, tc := range map[string]struct {
		master http.HandlerFunc
		header http.Header
		status int
		retry  string
	}{
		"a lost response":            {disconnect, http.Header{}, 503, "false"},
		"a lost response with a key": {disconnect, http.Header{"Idempotency-Key": {"k"}}, 503, ""},
		"a timeout":                  {failWith(fault.DeadlineExceeded), http.Header{}, 504, "false"},
		"no capacity":                {failWith(fault.NoCapacity), http.Header{}, 503, "true"},
		"an expired wait":            {failWith(fault.WaitExpired), http.Header{"Idempotency-Key": {"k"}}, 429, "false"},
		"a full queue":               {failWith(fault.QueueFull), http.Header{}, 429, ""},
		"an exceeded quota":          {failWith(fault.QuotaExceeded), http.Header{}, 429, ""},
		"a malformed key":            {failWith(fault.Internal), http.Header{"Idempotency-Key": {"K"}}, 400, ""},
	} {
		w := create(t, config.Default(), tc.master, tc.header)
		if after := w.Header().Get("Retry-After"); (after == "15") != (name == "no capacity") {
			t.Errorf("%s: Retry-After is %q", name, after)
		}
		var body struct{ Code int }
		if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != tc.status || body.Code != tc.status || w.Header().Get("Should-Retry") != tc.retry {
			t.Errorf("%s: %d %v %s", name, w.Code, w.Header(), w.Body)
		}
	}
}

func TestCreatePassesTheCallersKeyAndTheOperatorsDefault(t *testing.T) {
	for _, internet := range []bool{true, false} {
		cfg := config.Default()
		cfg.Auth.APIKey, cfg.E2B.InternetAccess = "the operator's", internet
		w := create(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			var req client.SandboxCreateRequest
			err := json.NewDecoder(r.Body).Decode(&req)
			if key := r.Header.Get("X-API-KEY"); err != nil || key != "the caller's" || req.E2B.InternetByDefault != internet || *req.Timeout != 300 {
				t.Errorf("the master got %+v with the key %q (%v)", req, key, err)
			}
			serve.WriteJSON(w, http.StatusOK, client.SandboxResponse{Sandbox: &client.Sandbox{}})
		}, http.Header{"X-Api-Key": {"the caller's"}})
		if w.Code != http.StatusCreated {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
}
