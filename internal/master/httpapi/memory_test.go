package httpapi

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestMemoryIsSharedAndReturned(t *testing.T) {
	var m Memory
	during := func(header string, f func(*http.Request)) (status int) {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(`"`+strings.Repeat("x", 1<<16)+`"`))
		r.Header.Set("Cookie", header)
		m.Track(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { f(r) })).ServeHTTP(w, r)
		return w.Code
	}
	expect := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	during("", func(r *http.Request) {
		expect(Calls.Reserve(r.Context(), 60<<20), fault.InvalidInput)
		expect(Calls.Reserve(r.Context(), 50<<20), nil) // more than the input of the largest command
		during("", func(r *http.Request) {
			expect(Calls.Reserve(r.Context(), 1<<10), nil)
			expect(Creates.Reserve(r.Context(), 100<<20), nil)
			expect(Calls.Read(Lenient, r, new(string), func() int { return 0 }), fault.QueueFull)
		})
		if status := during(strings.Repeat("x", 1<<16), func(*http.Request) {}); status != http.StatusTooManyRequests {
			t.Errorf("large headers got status %d", status)
		}
	})
	if len(m.byTenant) > 0 || m.total != [len(pools)]int{} {
		t.Errorf("ended requests hold %v", m.total)
	}
}
