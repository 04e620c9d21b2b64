package workspacehttp

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestReadOnlyKeysSeeNoValueOfARun(t *testing.T) {
	r, script := newRig(t, sqlite(t)), workspace.DevContainerHeading+"\nexport A=private"
	var run workspace.Run
	var err error
	run.Options.Setup.Command, run.Options.Start.Optional = script, script
	run.Options.MCP, err = workspace.EncodeMCP([]workspace.MCPServer{
		{Name: "local", Command: "db", Args: []string{"DSN=private"}, Env: map[string]string{"DSN": "private"}},
		{Name: "remote", URL: "https://localhost/private", Headers: map[string]string{"X-Team": "private"}},
	})
	check(t, err)
	for readOnly, want := range map[bool]int{true: 0, false: 6} {
		req := &request{Request: httptest.NewRequestWithContext(t.Context(), "GET", "/", nil), store: r.store, principal: identity{readOnly: readOnly}}
		if text, _ := json.Marshal(showRun(req, &run)); strings.Count(string(text), "private") != want || !strings.Contains(string(text), "X-Team") {
			t.Errorf("read-only %t: %s", readOnly, text)
		}
	}
}
