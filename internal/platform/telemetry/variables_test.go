package telemetry_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
)

func TestStandardVariables(t *testing.T) {
	const base = "OTEL_EXPORTER_OTLP_ENDPOINT=URL "
	for name, c := range map[string]struct{ setting, variables, want string }{
		"setting without a path": {setting: "URL", want: "/v1/traces paddock-test"},
		"setting wins":           {setting: "URL/mine", variables: base, want: "/mine"},
		"base endpoint":          {variables: "OTEL_EXPORTER_OTLP_ENDPOINT=URL/otlp", want: "/otlp/v1/traces"},
		"traces endpoint":        {variables: "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=URL/exact", want: "/exact"},
		"resource and headers": {
			variables: base + "OTEL_SERVICE_NAME=renamed OTEL_RESOURCE_ATTRIBUTES=team=blue OTEL_EXPORTER_OTLP_HEADERS=x-key=k1",
			want:      "renamed blue key:k1",
		},
		"sampler":     {variables: base + "OTEL_TRACES_SAMPLER=always_off"},
		"disabled":    {variables: base + "OTEL_SDK_DISABLED=true"},
		"no exporter": {variables: base + "OTEL_TRACES_EXPORTER=none"},
		"grpc":        {variables: base + "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"},
	} {
		t.Run(name, func(t *testing.T) {
			received := &collector{}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path += " key:" + r.Header.Get("X-Key")
				received.ServeHTTP(w, r)
			}))
			defer server.Close()
			for variable := range strings.FieldsSeq(c.variables) {
				key, value, _ := strings.Cut(variable, "=")
				t.Setenv(key, strings.Replace(value, "URL", server.URL, 1))
			}
			flush, err := telemetry.Setup(t.Context(), config.Telemetry{OTLPEndpoint: strings.Replace(c.setting, "URL", server.URL, 1), SampleRatio: 1}, "paddock-test")
			if err != nil {
				t.Fatal(err)
			}
			_, span := otel.Tracer("test").Start(t.Context(), "span")
			span.End()
			if err := flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			all := strings.Join(received.sent, "\n")
			if c.want == "" && all != "" {
				t.Errorf("exported %q", all)
			}
			for want := range strings.FieldsSeq(c.want) {
				if !strings.Contains(all, want) {
					t.Errorf("%q is not in %q", want, all)
				}
			}
		})
	}
}
