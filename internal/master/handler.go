package master

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/master/verify"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// routes returns every route of the API.
func (m *Master) routes(c config.Config, center *url.URL, metrics http.Handler) []httpapi.Route {
	own := httpapi.Tagged("health",
		httpapi.Public.Route("GET", roleapi.PathMasterHealth, "Liveness check.", httpapi.NoBody(serveHealth)),
		httpapi.Public.Route("GET", roleapi.PathReady,
			"Readiness check. It fails while this master cannot reach the database, and once it has begun to stop.",
			httpapi.Handler{Serve: m.readiness.ServeHTTP, Out: openapi.JSON(serve.ReadyResponse{})}),
		httpapi.Public.Route("GET", roleapi.PathMetrics, "Metrics in the Prometheus text format.", httpapi.Handler{
			Serve: metrics.ServeHTTP, Out: openapi.Bytes("text/plain"),
		}),
		httpapi.Public.Route("GET", roleapi.PathOpenAPI, "This document.", httpapi.Handler{
			Serve: openapi.Handler(api.Master).ServeHTTP, Out: openapi.Bytes("application/yaml"),
		}),
	)
	own = append(verify.Service{DB: m.db, Integrity: m.integrity, Images: m.verifier, Keys: m.keys}.Routes(), own...)
	return slices.Concat(
		m.templates.Routes(center), m.templates.TagRoutes(), m.builds.Routes(), m.merges.Routes(),
		m.gc.Routes(), m.create.Routes(), m.lifecycle.Routes(), m.access.Routes(),
		m.volumes.Routes(), m.placer.Routes(), m.backlog.Routes(), m.hosts.Routes(), m.reconciler.Routes(),
		m.tenants.Routes(), quota.Reporter{DB: m.db}.Routes(), m.audit.Routes(), m.overview.Routes(),
		m.events.Routes(), m.webhooks.Routes(), m.runtimes.Routes(),
		(&recovery.Service{
			DB: m.db, Keys: m.keys, Copies: m.copies, Holders: m.holders, Lifecycle: m.lifecycle, Versions: m.versions,
		}).Routes(),
		m.egress.Routes(), m.rotation.Routes(), m.signOn.Routes(), endpointRoutes(c), own,
	)
}

// document describes the API. A test renders it into [api.Master].
func document(table []httpapi.Route) openapi.Document {
	d := openapi.Document{
		Title: "Paddock master", Description: "The control plane of templates, sandboxes and hosts. Times are RFC 3339 in UTC.",
		ErrorBody: client.Envelope{},
		Schemes: map[string]openapi.Scheme{
			httpapi.AuthAPIKey: {
				Headers: []string{roleapi.HeaderAPIKey, "Authorization"},
				Description: "The operator's configured key, or a key of a tenant. " +
					"With the header X-Paddock-Tenant, an operator key acts as a member of that tenant.",
			},
			httpapi.AuthJobToken: {
				Headers:     []string{roleapi.HeaderCallbackToken},
				Description: "A short-lived token for one job, or the token shared by the master and the template center.",
			},
			httpapi.AuthRoleToken: {
				Headers: []string{roleapi.HeaderCallbackToken}, Description: "The token shared by the master and the template center.",
			},
			httpapi.AuthHostToken: {
				Headers: []string{roleapi.HeaderHostToken},
				Description: "The token shared by masters, proxies and cubelets. With TLS, " +
					"a cubelet shows its certificate instead, and a proxy shows both.",
			},
			httpapi.AuthArtifactToken: {
				Headers: []string{roleapi.HeaderArtifactToken}, Description: "A short-lived token for downloading one artifact.",
			},
		},
	}
	for _, r := range table {
		d.Operations = append(d.Operations, r.Operation)
	}
	return d
}

// newHandler wraps each route in its authentication and middleware.
func (m *Master) newHandler(d Deps) (http.Handler, error) {
	center, err := url.Parse(d.Config.Master.TemplateCenterAddr)
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "master.template_center_addr")
	}
	table := m.routes(d.Config, center, telemetry.Handler(d.Metrics))
	a := d.Config.Auth
	gates := map[string]func(http.Handler) http.Handler{
		httpapi.AuthRoleToken: auth.RequireToken(roleapi.HeaderCallbackToken,
			a.CallbackToken, a.InsecureOpen, a.AlternateCallbackToken),
		httpapi.AuthJobToken:      m.templates.RequireJobToken,
		httpapi.AuthHostToken:     auth.RequireToken(roleapi.HeaderHostToken, a.HostToken, a.InsecureOpen, a.AlternateHostToken),
		httpapi.AuthArtifactToken: func(h http.Handler) http.Handler { return h },
		"":                        func(h http.Handler) http.Handler { return h },
	}
	memory := new(httpapi.Memory)
	mux := http.NewServeMux()
	for _, r := range table {
		var h http.Handler
		if r.Security == httpapi.AuthAPIKey {
			h = m.tenants.Require(r.Access)(audit.WithActor(memory.Track(r.Handler)))
		} else {
			h = gates[r.Security](r.Handler)
		}
		if r.Security == httpapi.AuthHostToken && d.TLS != nil {
			h = requireCertificate(d.TLS, r, h)
		}
		if r.Mode == httpapi.FullDuplex {
			h = httpapi.EnableFullDuplex(h) // This is outside authentication, whose rejection must not wait for the input either.
		}
		mux.Handle(r.Method+" "+r.Path, h)
	}
	return serve.NewMiddleware("master", d.Log, d.Metrics).Wrap(mux), nil
}

// serveHealth does not use the database, whose outage must not get this process killed.
func serveHealth(r *http.Request) (client.Envelope, error) { return httpapi.OK(r, ""), nil }

// requireCertificate guards a route of the host token when TLS is on. A host's reports need its
// certificate in place of the token. The proxy's routes need a control certificate as well as the
// token, which withToken checks.
func requireCertificate(keys *mtls.Keyring, route httpapi.Route, withToken http.Handler) http.Handler {
	report := route.Path == roleapi.PathHostRegister || route.Path == roleapi.PathHostStatus
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch p := mtls.PeerOf(r.TLS); {
		case !keys.StillTrusts(r.TLS):
			w.Header().Set("Connection", "close") // A role that has a new certificate shows it on its next connection.
			serve.WriteError(w, r,
				fault.New(fault.PeerUnavailable, "this connection was opened with a certificate of a CA that is no longer trusted"))
		case report && p.HostID != "":
			route.Handler(w, r) // The handler checks which host the caller is.
		case !report && p.Control:
			withToken.ServeHTTP(w, r)
		default:
			serve.WriteError(w, r, fault.New(fault.IdentityRejected, "%s may not call %s %s", p, route.Method, route.Path))
		}
	})
}
