package proxy_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
)

func TestCutResponseWithoutALengthIsReset(t *testing.T) {
	const upgrade = "\r\nConnection: Upgrade\r\nUpgrade: tcp"
	for name, c := range map[string]struct{ request, response string }{
		"HTTP 1.0": {"HTTP/1.0", "HTTP/1.0 200 OK"},
		"upgrade":  {"HTTP/1.1" + upgrade, "HTTP/1.1 101 Switching Protocols" + upgrade},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture(t, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
				conn, _, err := http.NewResponseController(out).Hijack()
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				if fmt.Fprint(conn, c.response, "\r\n\r\nfirst\n"); r.URL.Path == "/endless" {
					<-t.Context().Done()
				}
			}))
			open := func(path string) io.Reader {
				conn, err := net.Dial("tcp", w.front.Listener.Addr().String())
				check(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				fmt.Fprintf(conn, "GET %s %s\r\nHost: %d-%s.localhost\r\n\r\n", path, c.request, w.port, sandboxID)
				in := bufio.NewReader(conn)
				for line := ""; line != "first\n"; check(t, err) {
					line, err = in.ReadString('\n')
				}
				return in
			}
			if _, err := io.ReadAll(open("/")); err != nil {
				t.Errorf("a complete response ended with %v", err)
			}
			rest, paused := open("/endless"), w.route()
			paused.Status = "PAUSED"
			w.master.set(paused)
			if _, err := io.ReadAll(rest); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("a cut response ended with %v", err)
			}
		})
	}
}
