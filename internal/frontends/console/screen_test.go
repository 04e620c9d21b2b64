package console_test

import (
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
)

// test/desktop has a real screen.
func TestScreenEnds(t *testing.T) {
	r := newRig(t)
	ended := r.addShell()
	anonymous, stop := r.start()
	if _, status := anonymous.DialScreen("sandbox_id=a"); status != 401 {
		t.Errorf("status %d without a session", status)
	}
	for _, cause := range []string{"exit", "disconnect", "logout", "shutdown"} {
		b := anonymous.Login("key", operatorKey)
		screen, _ := b.DialScreen("sandbox_id=a")
		screen.Type("picture\n")
		screen.Await("picture\n")
		switch cause {
		case "exit":
			screen.Type("exit\n")
			if last := screen.NextFrame(); last.Error.Code != "stream_closed" || last.Error.Remedy == "" {
				t.Errorf("after the server's exit: %+v", last)
			}
		case "disconnect":
			must(t, screen.Conn.CloseNow())
		case "logout":
			b.Expect(204, logout, "")
			if last := screen.NextFrame(); last.Error.Code != "unauthenticated" {
				t.Errorf("after a logout: %+v", last)
			}
		case "shutdown":
			stop()
			if _, data, err := screen.Conn.Read(t.Context()); err == nil {
				t.Errorf("a shutdown sent %s, after which the page would not reconnect", data)
			}
		}
		testkit.Receive(t, "the command's end after the "+cause, ended)
	}
}

func TestScreenRefusals(t *testing.T) {
	b := newRig(t).browser().Login("key", operatorKey)
	b.Expect(400, "GET /ui/api/screen", "")
	const missing = "sandbox_id=i000000000000000000000000"
	for query, code := range map[string]string{"": "invalid_input", missing: "sandbox_not_found", missing + "&control=yes": "invalid_input"} {
		screen, _ := b.DialScreen(query)
		if last := screen.NextFrame(); last.Error.Code != code {
			t.Errorf("%q: %+v, want %s", query, last, code)
		}
	}
}
