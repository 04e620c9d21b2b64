package client_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/client"
)

// socket accepts a WebSocket, sends the messages, and drops the connection.
func socket(messages ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		for _, m := range messages {
			kind := websocket.MessageText
			if !strings.HasPrefix(m, "{") {
				kind = websocket.MessageBinary
			}
			_ = conn.Write(r.Context(), kind, []byte(m))
		}
		_ = conn.CloseNow()
	}
}

func TestAStreamIsRetriedUntilItBegins(t *testing.T) {
	sick := socket(`{"error":{"code":"store_unavailable","message":"m"}}`)
	_, c := newFlaky(t, socket(), sick, socket(`{"ready":{}}`, "\x01line", `{"eof":true}`))
	var out strings.Builder
	if err := c.SandboxLogs(t.Context(), "s", &out, client.LogOptions{Follow: true}); err != nil || out.String() != "line" {
		t.Errorf("got %q, %v", out.String(), err)
	}
}
