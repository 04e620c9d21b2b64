package templates

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

func (svc *Service) Routes(center *url.URL) []httpapi.Route {
	toCenter, asMaster := svc.centerProxy(center, ""), svc.centerProxy(center, svc.CallbackToken.Reveal())
	return slices.Concat(
		httpapi.Tagged("templates",
			httpapi.Write.Route("POST", roleapi.PathFromImage, "Builds a template from an image and returns the job immediately.",
				httpapi.Handler{Serve: svc.serveFromImage, In: openapi.JSON(client.FromImageRequest{}), Out: openapi.JSON(client.JobResponse{})}),
			httpapi.Write.Route("POST", roleapi.PathBuild, "Builds a template from a Dockerfile or a list of steps and returns the job immediately.",
				httpapi.JSON(httpapi.Warn, svc.serveBuild)),
			httpapi.Read.Route("GET", roleapi.PathFromImage, "Returns a job's status.", httpapi.NoBody(svc.serveJob),
				httpapi.Query("job_id", "required without request_id"), httpapi.Query("request_id", "the ID of the request that created the job")),
			httpapi.Write.Route("POST", roleapi.PathTemplate, "Creates a template from an existing artifact and waits until its hosts have it.",
				httpapi.Handler{Serve: svc.serveTemplateCreate, In: openapi.JSON(client.TemplateCreateRequest{}), Out: openapi.JSON(client.TemplateResponse{})}),
			httpapi.Write.Route("PUT", roleapi.PathUpload, "Stores a build context or an image blob for the caller's tenant. ref is sha256:HEX, which is verified, or a name. Requires Content-Length.",
				httpapi.Upload(svc.servePutUpload)),
			httpapi.Write.Route("GET", roleapi.PathUpload, "Describes an upload and restarts its time to live.", httpapi.NoBody(svc.serveGetUpload)),
			httpapi.Read.Route("GET", roleapi.PathUploadLimits, "Returns the limits of the caller's uploads, and the platform that images must be for.",
				httpapi.NoBody(svc.serveUploadLimits)),
			httpapi.Write.Route("DELETE", roleapi.PathUploadLimits, "Removes the cached build steps and the uploads of the caller's tenant, except those that an unfinished build may need.",
				httpapi.NoBody(svc.servePruneUploads), httpapi.Boolean("dry_run", "true: only count them")),
			httpapi.Write.Route("GET", roleapi.PathExport, "Streams a template as a tar archive that is both an OCI layout and the output of docker save.",
				httpapi.Download("application/x-tar", svc.serveExport),
				httpapi.Query("name", "the image's name in the archive, as REPOSITORY[:TAG] or :TAG; the defaults are the alias or ID, and latest")),
			httpapi.Write.Route("POST", roleapi.PathRedo, "Redistributes a template to hosts, and rebuilds its artifact if it is lost.",
				httpapi.JSON(httpapi.Lenient, svc.serveRedo)),
			httpapi.Operator.Route("POST", roleapi.PathMigrate, "Migrates a template's artifact to the configured store.",
				httpapi.JSON(httpapi.Lenient, svc.serveMigrate)),
			httpapi.Operator.Route("GET", roleapi.PathMigrate, "Returns a migration job's status.", httpapi.NoBody(svc.serveMigrateJob),
				httpapi.Required("job_id")),
			httpapi.Write.Route("POST", roleapi.PathJobCancel, "Cancels a job in any phase and rolls back its changes.",
				httpapi.NoBody(svc.serveCancel)),
			httpapi.Read.Route("GET", roleapi.PathJobLogs, "Returns a job's log.",
				httpapi.Handler{Serve: svc.serveLogs, Out: openapi.JSON(client.JobLogResponse{})},
				httpapi.Integer("after", "return the lines after this seq"), httpapi.Integer("limit", "maximum number of lines"),
				httpapi.Integer("wait", "seconds to wait for a new line, at most 30")),
			httpapi.Read.Route("GET", roleapi.PathBuildStatus, "Returns a job's status in the format that E2B clients expect.",
				httpapi.NoBody(svc.serveBuildStatus)),
			httpapi.Read.Route("GET", roleapi.PathTemplate, "Lists templates. With template_id, returns one template and its replicas.",
				httpapi.Handler{Serve: svc.serveTemplates, Out: openapi.Body{Value: client.TemplateListResponse{}, Or: client.TemplateResponse{}}},
				httpapi.Query("template_id", "template ID or alias"),
				httpapi.Query("include_request", "true: include the request that created the template"), httpapi.LimitParam, httpapi.CursorParam,
				httpapi.Query("status", "filter by status, comma-separated: READY, FAILED..."),
				httpapi.Query("instance_type", "filter by instance type"), httpapi.SearchParam("the ID, alias or image"),
				httpapi.Query("alias", "filter by alias prefix"), httpapi.Query("image", "filter by a substring of the image name or digest")),
			httpapi.Write.Route("DELETE", roleapi.PathTemplate, "Deletes a template. Status 202 means that it is out of use and that some hosts will be cleaned up later.",
				httpapi.Handler{Serve: svc.serveTemplateDelete, In: openapi.JSON(client.TemplateDeleteRequest{}), Out: openapi.JSON(client.TemplateDeleteResponse{}), Status: []int{http.StatusOK, http.StatusAccepted}}),
			httpapi.Write.Route("PUT", roleapi.PathAlias, "Sets, moves or clears a template's alias.",
				httpapi.JSON(httpapi.Optional, svc.serveAlias)),
			httpapi.Operator.Route("PUT", roleapi.PathShare, "Shares a template with all tenants, or stops sharing it.",
				httpapi.JSON(httpapi.Strict, svc.serveShare)),
			httpapi.Read.Route("GET", roleapi.PathReceipt, "Returns the build receipt, which lists what a template's image was built from.",
				httpapi.Download("application/json", svc.serveReceipt)),
			httpapi.Operator.Route("GET", roleapi.PathTemplateCompat, "Reports which templates are outdated compared with a fresh build.",
				httpapi.Handler{Serve: asMaster.ServeHTTP, Out: openapi.JSON(client.CompatResponse{}), Mode: httpapi.Proxied}),
			httpapi.Operator.Route("POST", roleapi.PathTemplateCompat, "Rescans the hosts, or adopts the current guest version as the baseline of replicas that have none.",
				httpapi.Handler{Serve: asMaster.ServeHTTP, In: openapi.JSON(client.CompatRequest{}), Out: openapi.JSON(client.CompatActionResponse{}), Mode: httpapi.Proxied}),
			httpapi.Read.Route("GET", roleapi.PathRootfsArtifact, "Returns an artifact's metadata.", httpapi.NoBody(svc.serveArtifact),
				httpapi.Required("artifact_id"), httpapi.Boolean("link", "true: include a temporary download link")),
			httpapi.ArtifactToken.Route("GET", roleapi.PathArtifactDownload, "Downloads an artifact or a range of it.",
				httpapi.Handler{Serve: toCenter.ServeHTTP, Out: openapi.Bytes("application/octet-stream"), Status: []int{http.StatusOK, http.StatusPartialContent, http.StatusFound}, Mode: httpapi.Proxied},
				httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, if it is not sent in a header"),
				httpapi.Query(roleapi.QueryHost, "for cubelets: the host that the token was issued to"), openapi.Param{Name: "Range", Header: true}),
			httpapi.ArtifactToken.Route("GET", roleapi.PathArtifactManifest, "Returns an artifact's chunk manifest.",
				httpapi.Handler{Serve: toCenter.ServeHTTP, Out: openapi.Bytes("application/json"), Mode: httpapi.Proxied},
				httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, if it is not sent in a header"),
				httpapi.Query(roleapi.QueryHost, "for cubelets: the host that the tokens were issued to"),
				httpapi.Query(roleapi.QueryPackToken, "for cubelets: a second token, which links to packs need")),
			httpapi.JobToken.Route("POST", roleapi.PathJobStatus, "Receives a job report from the template center.",
				httpapi.JSON(httpapi.Lenient, svc.serveReport)),
		),
		httpapi.Tagged("lifecycle",
			httpapi.Write.Route("POST", roleapi.PathSandboxCommit, "Creates a template from the disk of a sandbox or snapshot and returns the job immediately.",
				httpapi.JSON(httpapi.Warn, svc.serveCommit)),
			httpapi.RoleToken.Route("GET", roleapi.PathSnapshotRoot, "Streams a snapshot's root file system to the template center as a tar archive.",
				httpapi.Download("application/x-tar", svc.serveSnapshotRoot), httpapi.SnapshotParam),
		),
	)
}
