package cubelet_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/testkit"
)

// fakeMaster implements the master's registration and heartbeat routes.
type fakeMaster struct {
	mark       host.Mark
	mu         sync.Mutex
	registered []roleapi.HostRegisterRequest
	last       roleapi.HostStatusRequest
	reports    int
	known      bool
	quota      *host.Quota // sent in each response, if not nil
	revisions  []int64     // reported since the last registration
	tokens     map[string]bool
	templates  map[string]roleapi.WarmTemplate // by name
	deleted    []string                        // IDs of deleted templates
}

func (m *fakeMaster) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tokens[r.Header.Get(roleapi.HeaderHostToken)] = true
	switch r.URL.Path {
	case roleapi.PathHostRegister:
		var req roleapi.HostRegisterRequest
		_ = json.NewDecoder(r.Body).Decode(&req)
		m.registered, m.known, m.revisions = append(m.registered, req), true, []int64{req.Revision}
	case "/internal/meta/nodes/host-under-test/status":
		if !m.known {
			serve.WriteError(rw, r, fault.New(fault.HostUnknown, "host"))
			return
		}
		m.last = roleapi.HostStatusRequest{}
		_ = json.NewDecoder(r.Body).Decode(&m.last)
		m.reports++
		var warm []roleapi.WarmTemplate
		for _, name := range m.last.KeepWarm {
			warm = append(warm, m.templates[name])
		}
		m.revisions = append(m.revisions, m.last.Revision)
		serve.WriteJSON(rw, http.StatusOK, roleapi.HostStatusAnswer{Envelope: roleapi.OK(""), Quota: m.quota, Warm: warm, DeletedTemplates: m.deleted, HostMarkAnswer: roleapi.HostMarkAnswer{Mark: m.mark}})
		return
	default:
		http.NotFound(rw, r)
		return
	}
	serve.WriteJSON(rw, http.StatusOK, roleapi.OK(""))
}

func (m *fakeMaster) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// reportingTo makes the cubelet, once it is opened, report to master.
func (f *fixture) reportingTo(master *fakeMaster) *fixture {
	server := httptest.NewServer(master)
	f.t.Cleanup(server.Close)
	f.cfg.Master.Addr, f.cfg.Auth.HostToken, f.cfg.Cubelet.HeartbeatInterval = server.URL, config.Secret("the host's token"), 50_000_000
	return f
}

func TestHostReports(t *testing.T) {
	t.Parallel()
	master := &fakeMaster{tokens: map[string]bool{}}
	f := newFixture(t).reportingTo(master).open()
	reported := func(what string, ok func() bool) {
		t.Helper()
		testkit.Eventually(t, what, func() (done bool) { master.locked(func() { done = ok() }); return done })
	}
	reported("a first report", func() bool { return master.reports > 0 && master.last.Ready && len(master.last.Artifacts) == 0 })
	f.download()
	reported("the artifact", func() bool { return len(master.last.Artifacts) == 1 && master.last.Artifacts[0] == artifactID })
	r := request()
	f.create(r)
	reported("the sandbox", func() bool {
		return master.last.Sandboxes == 1 && master.last.Allocated.MilliCPU == r.GetResources().GetMilliCpu() && master.last.Allocated.MemBytes == r.GetResources().GetMemBytes() && master.last.Allocated.Slots == 1
	})
	// The host registers again if the master no longer knows it.
	master.locked(func() { master.known = false })
	reported("another registration", func() bool { return len(master.registered) == 2 && master.known && master.last.Sandboxes == 1 })
	f.delete(r.GetSandboxId())
	reported("the freed capacity", func() bool { return master.last.Sandboxes == 0 && master.last.Allocated.MemBytes == 0 })
	master.locked(func() {
		first := master.registered[0]
		if first.NodeID != "host-under-test" || first.GRPCPort != 1 || first.HostIP == "" || first.Version != "test" || first.Allocatable.MilliCPU != 16*first.Capacity.MilliCPU || first.Allocatable.Slots != int64(f.cfg.Cubelet.MaxSandboxes) || first.Capacity.MemBytes <= 0 {
			t.Errorf("registration %+v", first)
		}
		if len(master.tokens) != 1 || !master.tokens["the host's token"] {
			t.Errorf("tokens %v", master.tokens)
		}
	})
}
