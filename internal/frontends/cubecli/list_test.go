package cubecli_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/frontends/cubecli"
)

func TestListRejectsALabelWithTwoValues(t *testing.T) {
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{}`)) }))
	defer master.Close()
	h := cubecli.New(cubecli.Deps{MasterURL: master.URL, APIKey: "key", Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	for _, query := range []string{"filter.label_selector=k=a,k=b", "filter.label_selector=k=a&filter.label_selector=k=b"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:8088/cube/sandbox/list?"+query, nil))
		if !strings.Contains(w.Body.String(), "twice") {
			t.Errorf("%s: %s", query, w.Body)
		}
	}
}
