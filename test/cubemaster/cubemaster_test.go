// Package cubecli_test sends the requests of cubemastercli to a real server's CubeMaster listener.
package cubecli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// response has the fields that the client reads, with its types.
type response struct {
	Ret struct {
		Code    int    `json:"ret_code"`
		Message string `json:"ret_msg"`
	} `json:"ret"`
	SandboxID  string          `json:"sandbox_id"`
	TemplateID string          `json:"template_id"`
	BuildID    string          `json:"build_id"`
	Status     string          `json:"status"`
	EndIndex   int             `json:"end_idx"`
	Size       int             `json:"size"`
	Total      int             `json:"total"`
	Data       json.RawMessage `json:"data"`
	Job        struct {
		JobID  string `json:"job_id"`
		Status string `json:"status"`
	} `json:"job"`
}

type sandbox struct {
	SandboxID  string `json:"sandbox_id"`
	Status     int32  `json:"status"`
	HostIP     string `json:"host_ip"`
	CreateAt   int64  `json:"create_at"`
	Containers []struct {
		Mem string `json:"mem"`
	} `json:"containers"`
}

type node struct {
	InstanceID, IP, HostStatus  string
	Healthy, SchedulingDisabled bool
}

type listener struct {
	*testing.T
	address string
}

// call sends what the client does: X-Caller, no key and no content type.
func (l listener) call(route, body string) (r response) {
	l.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(l.Context(), method, "http://"+l.address+path, strings.NewReader(body))
	l.check(err)
	req.Header.Set("X-Caller", "mastercli")
	resp, err := http.DefaultClient.Do(req)
	l.check(err)
	defer resp.Body.Close()
	l.check(json.NewDecoder(resp.Body).Decode(&r))
	if resp.StatusCode != http.StatusOK {
		l.Fatalf("%s: HTTP %d: %+v", route, resp.StatusCode, r.Ret)
	}
	return r
}

func (l listener) ok(route, body string) response {
	l.Helper()
	r := l.call(route, body)
	if r.Ret.Code != 200 {
		l.Fatalf("%s: %+v", route, r.Ret)
	}
	return r
}

func (l listener) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func data[T any](l listener, route, body string) (v T) {
	l.Helper()
	l.check(json.Unmarshal(l.ok(route, body).Data, &v))
	return v
}

func TestListener(t *testing.T) {
	address := service.FreeAddr(t)
	c := cluster.Start(t, cluster.Options{Env: []string{"PADDOCK_CUBEMASTER_LISTEN=" + address, "PADDOCK_NODE_ID=one"}})
	l := listener{t, address}
	log, err := os.ReadFile(filepath.Join(c.Dir, "up.log"))
	l.check(err)
	if !strings.Contains(string(log), "cubemaster.listen is set") {
		t.Error("no warning at start")
	}

	job := l.ok("POST /cube/template/from-image", fmt.Sprintf(`{"requestID":"build","source_image_ref":%q,"alias":"base","writable_layer_size":"1Gi"}`, service.BusyboxImage(t, c.Registry))).Job
	c.Eventually("the template is built", func() bool {
		job = l.ok("GET /cube/template/from-image?job_id="+job.JobID, "").Job
		return job.Status == "READY" || job.Status == "FAILED"
	})
	l.ok("GET /cube/template", "")
	l.ok("POST /cube/sandbox/preview", `{"template_id":"base"}`)
	id := l.ok("POST /cube/sandbox", `{"requestID":"create","template_id":"base","labels":{"team":"a"}}`).SandboxID

	t.Run("list", func(t *testing.T) {
		l := listener{t, address}
		const first = `{"requestID":"r","start_idx":1,"size":1,"instance_type":"cubebox"}`
		if r := l.ok("GET /cube/sandbox/list", first); r.EndIndex != 1 || r.Size != 1 || r.Total != 1 {
			t.Errorf("the page of hosts: %+v", r)
		}
		for _, q := range []struct {
			query, body string
			want        int
		}{
			{"", first, 1},
			{"", `{"start_idx":2,"size":1}`, 0},
			{"", `{"instance_type":"other"}`, 0},
			{"", `{"host_id":"one","filter":{"label_selector":{"team":"a"}}}`, 1},
			{"", `{"host_id":"one","filter":{"label_selector":{"team":"b"}}}`, 0},
			{"?start_idx=1&size=1&filter.label_selector=team=a", "", 1},
			{"?host_id=one&filter.label_selector=team=b", "", 0},
		} {
			got := data[[]sandbox](l, "GET /cube/sandbox/list"+q.query, q.body)
			if len(got) != q.want || q.want == 1 && (got[0].SandboxID != id || got[0].Status != 1 || got[0].HostIP == "" || got[0].CreateAt < 1e18) {
				t.Errorf("%+v: %+v", q, got)
			}
		}
	})

	t.Run("info", func(t *testing.T) {
		for query, body := range map[string]string{"?sandbox_id=" + id: "", "?host_id=one": "", "": `{"sandbox_id":"` + id + `"}`} {
			got := data[[]sandbox](listener{t, address}, "GET /cube/sandbox/info"+query, body)
			if len(got) != 1 || got[0].SandboxID != id || got[0].Status != 1 || len(got[0].Containers) != 1 || !strings.HasSuffix(got[0].Containers[0].Mem, "Mi") {
				t.Errorf("%s%s: %+v", query, body, got)
			}
		}
	})

	t.Run("commit", func(t *testing.T) {
		l := listener{t, address}
		r := l.ok("POST /cube/sandbox/commit", `{"requestID":"commit","sandbox_id":"`+id+`","create_request":{"annotations":{}}}`)
		c.For(t).Eventually("the commit is built", func() bool { return l.ok("GET /cube/template/build/"+r.BuildID+"/status", "").Status != "building" })
		if got := l.ok("GET /cube/template?template_id="+r.TemplateID, ""); r.TemplateID == "" || got.Status != "READY" {
			t.Errorf("%+v: %+v", r, got)
		}
	})

	t.Run("nodes", func(t *testing.T) {
		l := listener{t, address}
		for _, method := range []string{"PUT", "DELETE"} {
			want := method == "PUT"
			if got := data[map[string]any](l, method+" /internal/meta/nodes/one/isolation", ""); got["node_id"] != "one" || got["scheduling_disabled"] != want {
				t.Errorf("%s: %v", method, got)
			}
			c.For(t).Eventually("the node list shows the "+method, func() bool {
				got := data[[]node](l, "GET /internal/node?requestID=r", "")
				return len(got) == 1 && got[0].IP != "" && got[0] == node{"one", got[0].IP, "RUNNING", true, want}
			})
		}
	})

	t.Run("failures", func(t *testing.T) {
		for _, f := range []struct {
			route, body string
			code        int
			message     string
		}{
			{"GET /cube/template?template_id=missing", "", 130404, "missing"},
			{"GET /internal/node?host_id=missing", "", 130404, "missing"},
			{"POST /cube/sandbox/exec", "{}", 130404, "does not serve"},
			{"POST /cube/sandbox", "{", 130400, "invalid_input"},
			{"GET /cube/sandbox/list", `{"size":-1}`, 130400, "size"},
			{"GET /cube/sandbox/list?start_idx=x", "", 130400, "start_idx"},
			{"GET /cube/sandbox/info", "", 130400, "sandbox_id"},
			{"GET /cube/sandbox/info?container_port=80&sandbox_id=" + id, "", 130400, "container_port"},
			{"POST /cube/sandbox/commit", `{"sandbox_id":"` + id + `","create_request":{"cube_network_config":{"allowInternetAccess":false}}}`, 130400, "cube_network_config"},
		} {
			if r := (listener{t, address}).call(f.route, f.body); r.Ret.Code != f.code || !strings.Contains(r.Ret.Message, f.message) {
				t.Errorf("%+v: %+v", f, r.Ret)
			}
		}
	})

	l.ok("DELETE /cube/sandbox", `{"requestID":"r","sandbox_id":"`+id+`","filter":{"label_selector":{"X-Caller":"mastercli"}},"sync":true}`)
	if left, err := c.Master.ListSandboxes(t.Context(), client.SandboxQuery{}); err != nil || len(left) > 0 {
		t.Errorf("after the destroy: %+v, %v", left, err)
	}
}
