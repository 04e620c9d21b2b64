package templatecenter

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/api"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// Security schemes of the OpenAPI document. A route without one is public.
const (
	roleAuth     = "roleToken"
	artifactAuth = "artifactToken" // specific to an artifact, so the handler checks it
)

// route is an OpenAPI operation and its handler. After adding one to the table, run
//
//	UPDATE=1 go test ./internal/templates/templatecenter
//
// Routes that write templates belong in the master. The exception is compat, which only records versions.
type route struct {
	openapi.Operation
	serve http.Handler
}

// table returns all routes of the template center.
func (c *Center) table(metrics http.Handler) []route {
	h := func(f http.HandlerFunc) http.Handler { return f }
	js := openapi.JSON
	id := openapi.Param{Name: "artifact_id", Required: true}
	holder := openapi.Param{Name: roleapi.QueryHost, Description: "the host that the tokens were issued to; a revoked one is refused"}
	packToken := openapi.Param{Name: roleapi.QueryPackToken, Description: "a second token, which links to packs need"}
	upload := []openapi.Param{{Name: "ref", Required: true}, {Name: "tenant", Description: "the owner's ID; empty: the operator's tenant"}}
	const artifacts, health = "artifacts", "health"
	return []route{
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCBuild, Tag: artifacts, Summary: "Queue a job for building.", In: js(roleapi.TCBuildRequest{}), Out: js(roleapi.TCAnswer{}), Security: roleAuth}, h(c.serveBuild)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCImageResolve, Tag: artifacts, Summary: "Look up an image in its registry for a tenant.", In: js(roleapi.TCImageRequest{}), Out: js(roleapi.TCImageResponse{}), Security: roleAuth}, h(c.serveResolve)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCArtifactDelete, Tag: artifacts, Summary: "Delete the data and record of an artifact that the master has released.", In: js(roleapi.TCDeleteRequest{}), Out: js(roleapi.TCAnswer{}), Security: roleAuth}, h(c.serveDelete)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCArtifactStat, Tag: artifacts, Summary: "Check whether an artifact's data exists.", Params: []openapi.Param{id, {Name: "verify", Description: "true: read all of the data and verify it", Type: "boolean"}, {Name: "depth", Description: "chunks: check that every chunk exists; readable: the same, unless a costly check has succeeded within an hour"}}, Out: js(roleapi.TCArtifactAnswer{}), Security: roleAuth}, h(c.serveStat)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCArtifactMove, Tag: artifacts, Summary: "Copy an artifact's data to the configured store.", In: js(roleapi.TCArtifactRequest{}), Out: js(roleapi.TCArtifactAnswer{}), Security: roleAuth}, h(c.serveMove)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCArtifactUpload, Tag: artifacts, Summary: "Upload an artifact's data as a form with artifact_id, an optional receipt, and file.", In: openapi.Bytes("multipart/form-data"), Out: js(roleapi.TCArtifactAnswer{}), Security: roleAuth}, h(c.serveUpload)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCUpload, Tag: artifacts, Summary: "Describe a tenant's upload and restart its time to live.", Params: upload, Out: js(client.Upload{}), Security: roleAuth}, h(c.serveGetUpload)},
		{openapi.Operation{Method: "PUT", Path: roleapi.PathTCUpload, Tag: artifacts, Summary: "Store an upload for a tenant.", Params: upload, In: openapi.Bytes("application/octet-stream"), Out: js(client.Upload{}), Security: roleAuth}, h(c.servePutUpload)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCUploadLimits, Tag: artifacts, Summary: "Get the limits of a tenant's uploads.", Params: upload[1:], Out: js(client.UploadLimits{}), Security: roleAuth}, h(c.serveUploadLimits)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTCUploadPrune, Tag: artifacts, Summary: "Remove the uploads and cached steps of a tenant that no build needs.", Params: []openapi.Param{upload[1], {Name: "dry_run", Description: "true: only count them", Type: "boolean"}}, Out: js(client.PrunedUploads{}), Security: roleAuth}, h(c.servePruneUploads)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCExport, Tag: artifacts, Summary: "Download a template as an image archive.", Params: []openapi.Param{{Name: "template_id", Required: true}, {Name: "name", Description: "the image's name in the archive"}}, Out: openapi.Bytes("application/x-tar"), Security: roleAuth}, h(c.serveExport)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCReceipt, Tag: artifacts, Summary: "Get the receipt that lists an artifact's inputs.", Params: []openapi.Param{id}, Out: openapi.Bytes("application/json"), Security: roleAuth}, h(c.serveReceipt)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathArtifactDownload, Tag: artifacts, Summary: "Download an artifact or a byte range of it. Also supports HEAD.", Params: []openapi.Param{id, {Name: "token", Description: "the short-lived token, if not sent in a header"}, holder, {Name: "Range", Header: true}}, Out: openapi.Bytes("application/octet-stream"), Status: []int{http.StatusOK, http.StatusPartialContent, http.StatusFound}, Security: artifactAuth}, h(c.serveDownload)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathArtifactManifest, Tag: artifacts, Summary: "Get an artifact's chunk manifest.", Params: []openapi.Param{id, {Name: "token", Description: "the short-lived token, if not sent in a header"}, holder, packToken}, Out: openapi.Bytes("application/json"), Security: artifactAuth}, h(c.serveManifest)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTemplateCompat, Tag: artifacts, Summary: "Report which templates are out of date.", Out: js(client.CompatResponse{}), Security: roleAuth}, h(c.serveCompat)},
		{openapi.Operation{Method: "POST", Path: roleapi.PathTemplateCompat, Tag: artifacts, Summary: "Rescan hosts, or adopt the current guest version for a template that has none recorded.", In: js(client.CompatRequest{}), Out: js(client.CompatActionResponse{}), Security: roleAuth}, h(c.serveCompatAction)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathTCHealth, Tag: health, Summary: "Health check: 200 if builds can run, otherwise 503 with the cause.", Out: js(roleapi.TCAnswer{}), Status: []int{http.StatusOK, http.StatusServiceUnavailable}}, h(c.serveHealth)},
		{openapi.Operation{Method: "GET", Path: roleapi.PathMetrics, Tag: health, Summary: "Metrics in the Prometheus text format.", Out: openapi.Bytes("text/plain")}, metrics},
		{openapi.Operation{Method: "GET", Path: roleapi.PathOpenAPI, Tag: health, Summary: "This document.", Out: openapi.Bytes("application/yaml")}, openapi.Handler(api.TemplateCenter)},
	}
}

// document returns the OpenAPI document for table. A test renders it into [api.TemplateCenter].
func document(table []route) openapi.Document {
	d := openapi.Document{
		Title: "Paddock template center", Description: "Builds artifacts from images, stores them and serves them to hosts. This API is for the other roles, not for users.", ErrorBody: client.Envelope{},
		Schemes: map[string]openapi.Scheme{
			roleAuth:     {Headers: []string{roleapi.HeaderCallbackToken}, Description: "The token shared by the master and the template center."},
			artifactAuth: {Headers: []string{roleapi.HeaderArtifactToken}, Description: "A short-lived token for downloading one artifact."},
		},
	}
	for _, r := range table {
		d.Operations = append(d.Operations, r.Operation)
	}
	return d
}

func (c *Center) routes(reg *prometheus.Registry) http.Handler {
	table := c.table(telemetry.Handler(reg))
	open := func(h http.Handler) http.Handler { return h }
	gates := map[string]func(http.Handler) http.Handler{
		roleAuth:     auth.RequireToken(roleapi.HeaderCallbackToken, c.cfg.Auth.CallbackToken, c.cfg.Auth.InsecureOpen, c.cfg.Auth.AlternateCallbackToken),
		artifactAuth: open,
		"":           open,
	}
	mux := http.NewServeMux()
	for _, r := range table {
		mux.Handle(r.Method+" "+r.Path, gates[r.Security](r.serve))
	}
	return serve.NewMiddleware("templatecenter", c.log, reg).Wrap(mux)
}
