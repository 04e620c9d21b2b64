package master_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func TestCopiesHaveTheCurrentTimeout(t *testing.T) {
	t.Parallel()
	r, _ := lively(t, sqlite(t))
	ctx := t.Context()
	source, err := r.api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "box", Timeout: new(int64(1000))})
	must(t, err)
	id := source.SandboxID
	expect := func(want string) func(client.SandboxBatchResponse, error) {
		return func(copies client.SandboxBatchResponse, err error) {
			t.Helper()
			must(t, err)
			for _, one := range copies.Data {
				s := r.info(one.SandboxID)
				if got := fmt.Sprintf("%d %s %t", s.Timeout, s.OnTimeout, s.AutoResume); got != want || (s.EndAt == "") != (s.Timeout < 0) {
					t.Errorf("got %s until %q, want %s", got, s.EndAt, want)
				}
				must(t, r.api.DeleteSandbox(ctx, s.SandboxID))
			}
		}
	}
	clone := func(req client.CloneRequest) (client.SandboxBatchResponse, error) {
		req.SandboxID = id
		return r.api.CloneSandbox(ctx, req)
	}
	must(t, errOf(r.api.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: id, Timeout: 2000, OnTimeout: client.OnTimeoutPause, AutoResume: new(true)})))
	snapshot := r.snapshot(id).SnapshotID
	create := func(req client.SandboxCreateRequest) (client.SandboxBatchResponse, error) {
		req.SnapshotID = snapshot
		return r.api.CreateSandboxes(ctx, client.SandboxBatchRequest{SandboxCreateRequest: req, Count: 2})
	}
	expect("2000 pause true")(clone(client.CloneRequest{}))
	expect("-1 kill false")(clone(client.CloneRequest{Timeout: new(int64(-1)), OnTimeout: client.OnTimeoutKill, AutoResume: new(false)}))

	must(t, errOf(r.api.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: id, Timeout: -1, AutoResume: new(false)})))
	expect("-1 pause false")(clone(client.CloneRequest{}))
	expect("-1 pause true")(clone(client.CloneRequest{AutoResume: new(true)}))
	expect("2000 pause true")(create(client.SandboxCreateRequest{}))
	expect("2000 pause false")(create(client.SandboxCreateRequest{NoInherit: []string{client.SettingAutoResume}}))

	events, _, err := r.api.ListEvents(ctx, client.EventQuery{Types: []string{"sandbox.snapshotted"}})
	if must(t, err); len(events) != 1 || events[0].Detail["snapshot_id"] != snapshot {
		t.Errorf("%d events, want only that of the requested snapshot", len(events))
	}
	refused(t, errOf(clone(client.CloneRequest{OnTimeout: "sleep"})), fault.InvalidInput)
	refused(t, errOf(clone(client.CloneRequest{IdlePauseMS: 1})), fault.InvalidInput)
	refused(t, errOf(create(client.SandboxCreateRequest{NoInherit: []string{"all"}})), fault.InvalidInput)
}

func TestCopiesRegainNothingFromTheirTemplate(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	ctx := t.Context()
	r.template(alias("open"), func(q *client.FromImageRequest) {
		q.ExposedPorts, q.Network = []int{80}, &client.NetworkConfig{AllowInternetAccess: new(true), AllowOut: []string{"192.0.2.1"}}
	})
	source, err := r.api.CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "open", Envs: map[string]string{"A": "old"}})
	must(t, err)
	kept := []string{"192.0.2.2/32"}
	must(t, errOf(r.api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: source.SandboxID, Network: &client.NetworkConfig{AllowOut: kept}, Ports: &[]int32{81}})))
	snapshot := r.snapshot(source.SandboxID).SnapshotID

	type settings struct {
		internet bool
		allowed  []string
		ports    []int32
		env      string
	}
	for request, change := range map[string]func(*settings){
		`{}`: func(*settings) {},
		`{"cube_network_config": {"allowPublicTraffic": false}}`:                                  func(*settings) {},
		`{"cube_network_config": {"maskRequestHost": "x"}, "e2b": {"internet_by_default": true}}`: func(*settings) {},
		`{"no_inherit": ["allowOut"], "e2b": {"internet_by_default": true}}`:                      func(s *settings) { s.allowed = nil },
		`{"no_inherit": ["denyOut"]}`:                                                             func(*settings) {},
		`{"cube_network_config": {}}`:                                                             func(s *settings) { s.allowed = nil },
		`{"cube_network_config": {"allowOut": ["192.0.2.3"]}}`:                                    func(s *settings) { s.allowed = []string{"192.0.2.3/32"} },
		`{"cube_network_config": {"allowInternetAccess": true}}`:                                  func(s *settings) { s.internet, s.allowed = true, nil },
		`{"exposed_ports": [82]}`:                                                                 func(s *settings) { s.ports = []int32{82} },
		`{"containers": [{"envs": [{"key": "A", "value": ""}]}]}`:                                 func(s *settings) { s.env = "" },
	} {
		req, want := client.SandboxCreateRequest{SnapshotID: snapshot}, settings{false, kept, []int32{81}, "old"}
		must(t, json.Unmarshal([]byte(request), &req))
		created, err := r.api.CreateSandbox(ctx, req)
		must(t, err)
		all := h.orders()
		o := all[slices.IndexFunc(all, func(o *hostpb.CreateSandboxRequest) bool { return o.GetSandboxId() == created.SandboxID })]
		ports := slices.DeleteFunc(created.Sandbox.Ports, func(port int32) bool { return port == 49983 })
		got := settings{o.GetEgress().GetInternet(), o.GetEgress().GetAllow(), ports, o.GetEnvs()["A"]}
		if change(&want); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", request, got, want)
		}
		must(t, r.api.DeleteSandbox(ctx, created.SandboxID))
	}
}
