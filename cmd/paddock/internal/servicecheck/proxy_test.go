package servicecheck

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestTheSandboxesProxyFitsTheWayOfResolvingNames(t *testing.T) {
	for _, c := range []struct {
		resolves bool
		site     string
		status   int
		remedy   string
	}{
		{true, "", http.StatusForbidden, ""},
		{true, "", http.StatusOK, "have it refuse private"},
		{true, "", http.StatusServiceUnavailable, "have it refuse private"},
		{true, "", http.StatusProxyAuthRequired, "password in outbound.proxy"},
		{false, "localhost", http.StatusForbidden, "set outbound.proxy_resolves_names"},
		{false, "www.example.test", http.StatusOK, "set outbound.proxy_resolves_names"},
	} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(c.status) }))
		defer proxy.Close()
		settings := config.Config{Outbound: config.Outbound{Proxy: config.Secret(proxy.URL), ProxyResolvesNames: c.resolves}}
		got := Run(t.Context(), sandboxProxy(settings, c.site))[0]
		if (got.Remedy == "") != (c.remedy == "") || !strings.Contains(got.Remedy, c.remedy) {
			t.Errorf("%+v: %s: %s", c, got.Detail, got.Remedy)
		}
	}
}

func TestAWrongProxyPasswordFailsEvenIfNoPublicNameResolves(t *testing.T) {
	for status, wantFailure := range map[int]bool{http.StatusProxyAuthRequired: true, http.StatusForbidden: false} {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		defer proxy.Close()
		results := Run(t.Context(), sandboxProxy(config.Config{Outbound: config.Outbound{Proxy: config.Secret(proxy.URL)}}, "www.example.test"))
		if failed := slices.ContainsFunc(results, func(r Result) bool { return r.Remedy != "" && !r.Optional }); failed != wantFailure {
			t.Errorf("status %d: %+v", status, results)
		}
	}
}
