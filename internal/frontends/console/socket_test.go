package console_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/frontends/console"
	"github.com/paddock-dev/paddock/test/testkit"
)

const window = 256 << 10

// addShell replaces the master's exec with one that echoes lines, and knows "flood" and "exit". The
// channel gets a value when a shell ends. test/console has a real one.
func (r *rig) addShell() <-chan struct{} {
	ended := make(chan struct{}, 100)
	r.mux.HandleFunc("GET /cube/sandbox/exec", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusMethodNotAllowed) })
	r.mux.HandleFunc("POST /cube/sandbox/exec", func(w http.ResponseWriter, r *http.Request) {
		defer func() { ended <- struct{}{} }()
		lines, events := bufio.NewScanner(r.Body), json.NewEncoder(w)
		for first := true; lines.Scan(); first = false {
			e := client.ExecEvent{Stdout: []byte(lines.Text() + "\n")}
			switch {
			case first:
				e = client.ExecEvent{PID: 7}
			case lines.Text() == "flood":
				e.Stdout = append(bytes.Repeat([]byte("x"), 2*window), "end"...)
			case lines.Text() == "exit":
				e = client.ExecEvent{Exit: &client.ExecExit{Code: 3}}
			}
			if events.Encode(e) != nil {
				return
			}
		}
	})
	return ended
}

func TestTerminalReconnects(t *testing.T) {
	r := newRig(t)
	ended, anonymous := r.addShell(), r.browser(func(t *console.Timings) { t.TerminalGrace = time.Hour })
	b := anonymous.Login("key", operatorKey)
	first, _ := b.Dial("sandbox_id=a")
	first.Type("one\ntwo\n")
	first.Await("one\ntwo\n")
	same := "sandbox_id=a&terminal=" + first.Ready.Terminal

	if other, _ := anonymous.Login("key", operatorKey).Dial(same); other.Ready.Resumed {
		t.Error("another session resumed the terminal")
	}
	second, _ := b.Dial(same + "&offset=4")
	if second.Await("two\n"); !second.Ready.Resumed || second.Ready.Offset != 4 || second.Output != "two\n" {
		t.Errorf("%+v, then %q", second.Ready, second.Output)
	}
	if last := first.NextFrame(); last.Type != "error" {
		t.Errorf("the replaced connection got %+v", last)
	}

	// Without an acknowledgement, the output stops at the window; a reconnect loses none of it.
	second.Type("flood\nexit\n")
	second.Await(string(bytes.Repeat([]byte("x"), window-4)))
	must(t, second.Conn.CloseNow())
	third, _ := b.Dial(same + "&offset=999999999")
	if third.Ready.Offset != 4+window {
		t.Fatalf("the shell wrote %d bytes, want %d", third.Ready.Offset, 4+window)
	}
	third.Await(string(bytes.Repeat([]byte("x"), window)))
	third.Send(fmt.Sprintf(`{"type":"ack","offset":%d}`, 4+2*window))
	if last := third.NextFrame(); last.Type != "exit" || last.Code != 3 || third.Output[window:] != "xxxxend" {
		t.Errorf("%+v after %d bytes", last, len(third.Output))
	}
	testkit.Receive(t, "the shell's end", ended)
}

func TestTerminalIsHungUp(t *testing.T) {
	r := newRig(t)
	ended := r.addShell()
	anonymous, stop := r.start(func(t *console.Timings) { t.TerminalGrace = time.Millisecond })
	for _, cause := range []string{"close", "disconnect", "bad frame", "logout", "shutdown"} {
		b := anonymous.Login("key", operatorKey)
		term, _ := b.Dial("sandbox_id=a")
		switch cause {
		case "close":
			term.Send(`{"type":"close"}`)
		case "disconnect":
			must(t, term.Conn.CloseNow())
		case "bad frame":
			term.Send("{")
			if _, _, err := term.Conn.Read(t.Context()); err == nil {
				t.Error("the connection stayed open after a bad frame")
			}
		case "logout":
			b.Expect(204, logout, "")
			if last := term.NextFrame(); last.Error.Code != "unauthenticated" {
				t.Errorf("after a logout: %+v", last)
			}
		case "shutdown":
			stop()
			if _, data, err := term.Conn.Read(t.Context()); err == nil {
				t.Errorf("a shutdown sent %s, after which the page would not reconnect", data)
			}
		}
		testkit.Receive(t, "a hangup after a "+cause, ended)
	}
}

func TestTerminalRefusals(t *testing.T) {
	r := newRig(t)
	b := r.browser(func(t *console.Timings) { t.Recheck = time.Hour }).Login("key", operatorKey)
	b.Expect(400, "GET /ui/api/terminal", "")
	for query, code := range map[string]string{"": "invalid_input", "sandbox_id=i000000000000000000000000": "sandbox_not_found", "sandbox_id=a&rows=0": "invalid_input", "sandbox_id=a&offset=-1": "invalid_input"} {
		if term, _ := b.Dial(query); term.Ready.Error.Code != code || term.Ready.Error.Remedy == "" {
			t.Errorf("%q: %+v, want %s", query, term.Ready, code)
		}
	}
	r.addShell()
	for range 33 {
		if term, _ := b.Dial("sandbox_id=a"); term.Ready.Error.Code == "too_many_requests" {
			return
		}
	}
	t.Error("a session opened more than 32 terminals")
}
