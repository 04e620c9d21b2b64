package master

import (
	"net/http"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// requireCertificate guards a route of the host token when TLS is on. A host's reports need its
// certificate in place of the token. The proxy's routes need a control certificate as well as the
// token, which withToken checks.
func requireCertificate(route httpapi.Route, withToken http.Handler) http.Handler {
	report := route.Path == cubeapi.PathHostRegister || route.Path == cubeapi.PathHostStatus
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p := mtls.PeerOf(r.TLS); {
		case report && p.HostID != "":
			route.Handler(w, r) // it checks which host
		case !report && p.Control:
			withToken.ServeHTTP(w, r)
		default:
			serve.WriteError(w, r, fault.New(fault.IdentityRejected, "%s may not call %s %s", p, route.Method, route.Path))
		}
	})
}
