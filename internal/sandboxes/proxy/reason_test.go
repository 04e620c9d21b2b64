package proxy_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestReasonPhraseOfABadRequestIsKept(t *testing.T) {
	for sent, want := range map[string]string{"No such language": "No such language", "a\rb": "Bad Request"} {
		w := newFixture(t, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, _, _ := http.NewResponseController(rw).Hijack()
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 400 "+sent+"\r\nX-Paddock-Keep-Reason: 1\r\nContent-Length: 4\r\n\r\nbody")
		}))
		resp, err := http.DefaultClient.Do(w.request(t.Context(), "POST", "/", strings.NewReader("x")))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, _ := io.ReadAll(resp.Body); resp.Status != "400 "+want || string(body) != "body" {
			t.Errorf("%q arrived as %q with %q", sent, resp.Status, body)
		}
	}
}
