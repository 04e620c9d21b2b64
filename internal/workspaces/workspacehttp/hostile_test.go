package workspacehttp

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"uuid"

	"github.com/paddock-dev/paddock/internal/platform/decode/decodetest"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestHostileBodiesStayWithinTheMemoryBound(t *testing.T) {
	tier.Slice(t)
	r := newRig(t, sqlite(t))
	r.admin.post("/projects", `{"name":8080}`).expect(400, "params.field=name")
	ids, seen := regexp.MustCompile(`\{\w+\}`), map[reflect.Type]bool{}
	for _, rt := range routes() {
		of := reflect.TypeOf(rt.In.Value)
		if of == nil || seen[of] {
			continue
		}
		seen[of] = true
		path := ids.ReplaceAllString(strings.NewReplacer("{tenant}", "default", "{space}", "default").Replace(rt.Path), uuid.New().String())
		for name, body := range decodetest.JSON(of, int(rt.maxBody)-20_000, nil) {
			req, w := httptest.NewRequestWithContext(t.Context(), rt.Method, path, bytes.NewReader(body)), httptest.NewRecorder()
			req.Header = r.admin.header.Clone()
			req.Header.Set(headerKey, uuid.New().String())
			err := decodetest.Within(len(body), func() { r.handler.ServeHTTP(w, req) })
			if err != nil || w.Code == http.StatusUnauthorized || w.Code >= 500 || strings.Contains(w.Body.String(), "request body is larger than") {
				t.Errorf("%s %s, %s: %v: %d %.200s", rt.Method, rt.Path, name, err, w.Code, w.Body)
			}
		}
	}
}
