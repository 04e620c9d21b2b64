package e2b

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	e2bapi "github.com/paddock-dev/paddock/internal/frontends/e2b"
	"github.com/paddock-dev/paddock/internal/sandboxes/guest"
	"github.com/paddock-dev/paddock/test/cluster"
)

type response struct {
	status  int
	Code    int    `json:"code"`
	Message string `json:"message"`
}

// send makes a request such as "GET /sandboxes".
func send(t *testing.T, base, key, request, body string) (got response) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
	check(t, err)
	r.Header.Set("X-API-KEY", key)
	resp, err := http.DefaultClient.Do(r)
	check(t, err)
	defer resp.Body.Close()
	if got.status = resp.StatusCode; got.status >= http.StatusBadRequest {
		check(t, json.NewDecoder(resp.Body).Decode(&got))
	}
	return got
}

// badRequests must run before any sandbox exists.
func badRequests(t *testing.T, c *cluster.Cluster, base string) {
	const create, absent = "POST /v2/sandboxes", "/sandboxes/i000000000000000000000000"
	const someUUID = "00000000-0000-4000-8000-000000000000"
	with := func(fields string) string { return `{"templateID":"base",` + fields + `}` }
	for _, tc := range []struct {
		request, body string
		status        int
		mentions      string
	}{
		{create, `{"templateID":`, 400, "JSON"},
		{create, `{}`, 400, "templateID"},
		{create, `{"templateID":"base:"}`, 400, "base:"},
		{create, `{"templateID":"absent"}`, 404, "template 'absent' not found"},
		{create, `{"templateID":"base:v2"}`, 404, "template 'base:v2' not found"},
		{create, with(`"timeout":"soon"`), 400, "timeout"},
		{create, with(`"timeout":-1`), 400, "timeout"},
		{create, with(`"timeout":99999999999`), 400, "timeout"},
		{create, with(`"envVars":{"A":"` + strings.Repeat("x", 1<<20) + `"}`), 400, "larger"},
		{create, with(`"metadata":{"paddock.dev/volume-access":"x"}`), 400, "reserved"},
		{create, with(`"gpu":1`), 400, "gpu"},
		{create, with(`"memoryMB":256`), 400, "memoryMB 128"},
		{create, with(`"cpuCount":0`), 400, "positive"},
		{"POST /v3/templates", `{"name":"a","cpuCount":2,"maxCpuCount":1}`, 400, "maxCpuCount"},
		{create, with(`"pausedRetentionSeconds":3600`), 400, "pausedRetentionSeconds"},
		{create, with(`"network":{"exposeLocalhostPorts":false}`), 400, "exposeLocalhostPorts"},
		{create, `{"templateID":"base:` + someUUID + `"}`, 404, someUUID},
		{"GET /v2/templates/absent", "", 404, "template 'absent' not found"},
		{"GET /templates/base/builds?nextToken=x", "", 400, "nextToken"},
		{create, with(`"mcp":{}`), 400, "mcp"},
		{create, with(`"iam":{"tokens":{}}`), 400, "iam"},
		{create, with(`"network":{"rules":{"*":[]}}`), 400, "rules"},
		{create, with(`"network":{"rules":7}`), 400, "rules"},
		{create, with(`"network":{"rules":{"a.example":[{"transform":{"body":{}}}]}}`), 400, "body"},
		{create, with(`"network":{"rules":{"a.example":[],"*.example":[{"transform":{"headers":{"A":"b"}}}]}}`), 400, "wildcard"},
		{create, with(`"network":{"rules":{"a.example":[{"transform":{"headers":{"A":"${e2b.identity.tokens.t}"}}}]}}`), 400, "identity"},
		{create, with(`"network":{"rules":[{"match":{"host":"a.example"},"action":{"allow":false}}]}`), 400, "denyOut"},
		{create, with(`"network":{"egressProxy":{"address":"a.example:1080"}}`), 400, "egressProxy"},
		{create, with(`"network":{"dnsServers":[]}`), 400, "dnsServers"},
		{create, with(`"network":{"denyOut":["not an address"]}`), 400, "denyOut"},
		{create, with(`"network":{"httpsPorts":[49983]}`), 400, "49983"},
		{create, with(`"autoPauseMemory":false`), 400, "autoPause"},
		{create, with(`"volumeMounts":[{"name":"absent","path":"/data"}]`), 404, "absent"},
		{"GET /v2/sandboxes?limit=101", "", 400, "limit"},
		{"GET /v2/sandboxes?state=gone", "", 400, "state"},
		{"GET /v2/sandboxes?nextToken=x", "", 400, "cursor"},
		{"GET /v2/sandboxes?" + strings.Repeat("&", 20_000), "", 400, "query"},
		{"GET /sandboxes/malformed", "", 404, "malformed"},
		{"DELETE " + absent, "", 404, "i0000"},
		{"POST " + absent + "/timeout", `{}`, 400, "timeout"},
		{"POST " + absent + "/fork", `{"count":101}`, 400, "count"},
		{"POST /volumes", `{"name":"../x"}`, 400, "../x"},
		{"GET /volumecontent/data/file?path=/x", "", 401, "token"},
		{"POST /v2/templates", `{}`, 501, "builds"},
		{"POST /v3/templates", `{"name":"a","tags":["no good"]}`, 400, "no good"},
		{"POST /v2/templates/a/builds/" + someUUID, `{}`, 400, "fromImage"},
		{"POST /v2/templates/a/builds/" + someUUID, `{"fromTemplate":"base","steps":[{"type":"EXPOSE","args":["80"]}]}`, 400, "step 1"},
		{"POST /v2/templates/a/builds/" + someUUID, `{"fromTemplate":"base","steps":[{"type":"COPY","args":["a","b"],"filesHash":"00"}]}`, 404, "upload"},
		{"GET /templates/a/builds/" + someUUID + "/status", "", 404, someUUID},
		{"PUT /templates/a/files/00?token=x", "tar", 401, "upload link"},
		{"PUT /sandboxes", "", 405, "PUT"},
		{"GET /nowhere", "", 404, "/nowhere"},
	} {
		got := send(t, base, c.APIKey, tc.request, tc.body)
		if got.status != tc.status || got.Code != tc.status || !strings.Contains(got.Message, tc.mentions) {
			t.Errorf("%.80s %.80s: %+v, want %d and %q", tc.request, tc.body, got, tc.status, tc.mentions)
		}
	}
	wildcard := regexp.MustCompile(`\{\w+\}`)
	for _, pattern := range append(e2bapi.Routes(), "GET /teams", "GET /cubesandbox/sandboxes") {
		for _, key := range []string{"", "e2b_" + strings.Repeat("0", 40)} {
			if got := send(t, base, key, wildcard.ReplaceAllString(pattern, "x"), "{}"); got.status != 401 || got.Code != 401 {
				t.Errorf("%s with the key %q: %+v", pattern, key, got)
			}
		}
	}
	if all, err := c.Master.ListSandboxes(t.Context(), client.SandboxQuery{All: true}); err != nil || len(all) > 0 {
		t.Errorf("rejected requests left %v (%v)", all, err)
	}
}

func TestEnvdVersionIsTheGuests(t *testing.T) {
	if e2bapi.EnvdVersion != guest.Version {
		t.Errorf("the API reports %s, and the guest is %s", e2bapi.EnvdVersion, guest.Version)
	}
}
