package master_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func TestExecSocketRejectsBadInput(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	dial := func(query string) (*websocket.Conn, *http.Response, error) {
		return websocket.Dial(t.Context(), r.front.URL+roleapi.PathSandboxExec+"?sandbox_id="+id+query, &websocket.DialOptions{HTTPHeader: http.Header{roleapi.HeaderAPIKey: {apiKey}}})
	}
	for _, query := range []string{"&reattach=maybe", "&command_id=a&offset=-1", "&ticket=1.1", "&command_id=" + strings.Repeat("a", 65)} {
		if _, resp, _ := dial(query); resp == nil || resp.StatusCode != http.StatusBadRequest { //nolint:bodyclose // Dial closes it
			t.Errorf("%s: %+v", query, resp)
		}
	}
	for _, c := range []struct{ query, message, code string }{
		{"", "{", "invalid_input"},
		{"", `{"eof":true}`, "invalid_input"},
		{"", `{"start":{"command":["cat"],"detach":true}}`, "invalid_input"},
		{"", `{"start":{"command":["cat"],"sandbox_id":"` + nobody + `"}}`, "invalid_input"},
		{"", "\x01output", "invalid_input"},
		{"", "\x00" + strings.Repeat("x", 64<<10+1), "invalid_input"},
		{"&command_id=a", `{}`, "command_lost"}, // this host has no Attach
	} {
		conn, _, err := dial(c.query) //nolint:bodyclose // Dial closes it
		must(t, err)
		kind := websocket.MessageText
		if c.message[0] != '{' {
			kind = websocket.MessageBinary
		}
		must(t, conn.Write(t.Context(), kind, []byte(c.message)))
		var m client.StreamMessage
		for m.Error == nil {
			must(t, wsjson.Read(t.Context(), conn, &m))
		}
		if m.Error.Code != c.code || m.Reconnect {
			t.Errorf("%.50q: %+v", c.message, m.Error)
		}
		must(t, conn.CloseNow())
	}
	if n := h.called("exec_cat"); n != 0 {
		t.Errorf("%d rejected commands ran", n)
	}
}
