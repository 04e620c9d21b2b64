package httpapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestBodiesWaitForMemoryUnread(t *testing.T) {
	for _, c := range []struct{ length, atOnce int64 }{{60 << 20, 1}, {-1, 1}, {27 << 20, 2}, {1 << 20, 2}} {
		synctest.Test(t, func(t *testing.T) {
			var m Memory
			var reading atomic.Int64
			finish := make(chan struct{})
			upload := func(tenant string, length int64) {
				a := &account{Memory: &m, tenant: tenant}
				defer a.close()
				body, w := io.Pipe()
				go func() {
					_, _ = io.WriteString(w, `"`+strings.Repeat("x", 8<<10)+`"`)
					reading.Add(1)
					<-finish
					_ = w.Close()
				}()
				r := httptest.NewRequestWithContext(context.WithValue(t.Context(), accountKey{}, a), http.MethodPost, "/", body)
				r.ContentLength = length
				if _, err := Lenient.UpTo(64<<20).ReadCall(r, new(string)); err != nil {
					t.Error(err)
				}
			}
			expect := func(want int64) {
				t.Helper()
				if synctest.Wait(); reading.Load() != want {
					t.Errorf("%+v: %d bodies were read, want %d", c, reading.Load(), want)
				}
			}
			for range 20 {
				go upload("slow", c.length)
			}
			expect(c.atOnce)
			go upload("slow", 9<<10)
			expect(c.atOnce + 1)
			go upload("other", c.length)
			expect(c.atOnce + 2)
			close(finish)
			if expect(22); len(m.byTenant) > 0 {
				t.Errorf("ended requests hold %v", m.total)
			}
		})
	}
}
