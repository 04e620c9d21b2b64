package templates

import (
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func (svc *Service) Routes(center *url.URL) []httpapi.Route {
	toCenter, asMaster := svc.centerProxy(center, ""), svc.centerProxy(center, svc.CallbackToken.Reveal())
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathFromImage, Tag: "templates", Summary: "Builds a template from an image and returns the job immediately.", In: openapi.JSON(client.FromImageRequest{}), Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveFromImage,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathBuild, Tag: "templates", Summary: "Builds a template from a Dockerfile or a list of steps and returns the job immediately.", In: openapi.JSON(client.BuildRequest{}), Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveBuild,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathFromImage, Tag: "templates", Summary: "Returns a job's status.", Params: []openapi.Param{httpapi.Query("job_id", "required without request_id"), httpapi.Query("request_id", "the ID of the request that created the job")}, Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveJob,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "Creates a template from an existing artifact and waits until its hosts have it.", In: openapi.JSON(client.TemplateCreateRequest{}), Out: openapi.JSON(client.TemplateResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveTemplateCreate,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathUpload, Tag: "templates", Summary: "Stores a build context or an image blob for the caller's tenant. ref is sha256:HEX, which is verified, or a name. Requires Content-Length.", In: openapi.Bytes("application/octet-stream"), Out: openapi.JSON(client.UploadResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.servePutUpload,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathUpload, Tag: "templates", Summary: "Describes an upload and restarts its time to live.", Out: openapi.JSON(client.UploadResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveGetUpload,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathUploadLimits, Tag: "templates", Summary: "Returns the limits of the caller's uploads, and the platform that images must be for.", Out: openapi.JSON(client.UploadLimitsResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveUploadLimits,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathExport, Tag: "templates", Summary: "Streams a template as a tar archive that is both an OCI layout and the output of docker save.", Params: []openapi.Param{httpapi.Query("name", "the image's name in the archive, as REPOSITORY[:TAG] or :TAG; the defaults are the alias or ID, and latest")}, Out: openapi.Bytes("application/x-tar"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveExport,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathRedo, Tag: "templates", Summary: "Redistributes a template to hosts, and rebuilds its artifact if it is lost.", In: openapi.JSON(client.RedoRequest{}), Out: openapi.JSON(client.RedoResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveRedo,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathMigrate, Tag: "templates", Summary: "Migrates a template's artifact to the configured store.", In: openapi.JSON(client.MigrateRequest{}), Out: openapi.JSON(client.MigrateResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveMigrate,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathMigrate, Tag: "templates", Summary: "Returns a migration job's status.", Params: []openapi.Param{httpapi.Required("job_id")}, Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveMigrateJob,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathJobCancel, Tag: "templates", Summary: "Cancels a job in any phase and rolls back its changes.", Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveCancel,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathJobLogs, Tag: "templates", Summary: "Returns a job's log.", Params: []openapi.Param{{Name: "after", What: "return the lines after this seq", Type: "integer"}, {Name: "limit", What: "maximum number of lines", Type: "integer"}, {Name: "wait", What: "seconds to wait for a new line, at most 30", Type: "integer"}}, Out: openapi.JSON(client.JobLogResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveLogs,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathBuildStatus, Tag: "templates", Summary: "Returns a job's status in the format that E2B clients expect.", Out: openapi.JSON(client.BuildStatusResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveBuildStatus,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "Lists templates. With template_id, returns one template and its replicas.", Params: []openapi.Param{httpapi.Query("template_id", "template ID or alias"), httpapi.Query("include_request", "true: include the request that created the template"), httpapi.LimitParam, httpapi.CursorParam, httpapi.Query("status", "filter by status, comma-separated: READY, FAILED..."), httpapi.Query("instance_type", "filter by instance type"), httpapi.SearchParam("the ID, alias or image"), httpapi.Query("alias", "filter by alias prefix"), httpapi.Query("image", "filter by a substring of the image name or digest")}, Out: openapi.Body{Value: client.TemplateListResponse{}, Or: client.TemplateResponse{}}, Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveTemplates,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "Deletes a template. Status 202 means that it is out of use and that some hosts will be cleaned up later.", In: openapi.JSON(client.TemplateDeleteRequest{}), Out: openapi.JSON(client.TemplateDeleteResponse{}), Status: []int{http.StatusOK, http.StatusAccepted}, Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveTemplateDelete,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathAlias, Tag: "templates", Summary: "Sets, moves or clears a template's alias.", In: openapi.Body{Value: client.AliasRequest{}, Optional: true}, Out: openapi.JSON(client.TemplateResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveAlias,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathShare, Tag: "templates", Summary: "Shares a template with all tenants, or stops sharing it.", In: openapi.JSON(client.ShareRequest{}), Out: openapi.JSON(client.TemplateResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   svc.serveShare,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathReceipt, Tag: "templates", Summary: "Returns the build receipt, which lists what a template's image was built from.", Out: openapi.Bytes("application/json"), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveReceipt,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTemplateCompat, Tag: "templates", Summary: "Reports which templates are outdated compared with a fresh build.", Out: openapi.JSON(client.CompatResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   asMaster.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTemplateCompat, Tag: "templates", Summary: "Rescans the hosts, or adopts the current guest version as the baseline of replicas that have none.", In: openapi.JSON(client.CompatRequest{}), Out: openapi.JSON(client.CompatActionResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Operator,
			Handler:   asMaster.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRootfsArtifact, Tag: "templates", Summary: "Returns an artifact's metadata.", Params: []openapi.Param{httpapi.Required("artifact_id"), {Name: "link", What: "true: include a temporary download link", Type: "boolean"}}, Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Read,
			Handler:   svc.serveArtifact,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathArtifactDownload, Tag: "templates", Summary: "Downloads an artifact or a range of it.", Params: []openapi.Param{httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, if it is not sent in a header"), {Name: "Range", Header: true}}, Out: openapi.Bytes("application/octet-stream"), Status: []int{http.StatusOK, http.StatusPartialContent, http.StatusFound}, Security: httpapi.AuthArtifactToken},
			Handler:   toCenter.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathArtifactManifest, Tag: "templates", Summary: "Returns an artifact's chunk manifest.", Params: []openapi.Param{httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, if it is not sent in a header")}, Out: openapi.Bytes("application/json"), Security: httpapi.AuthArtifactToken},
			Handler:   toCenter.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathJobStatus, Tag: "templates", Summary: "Receives a job report from the template center.", In: openapi.JSON(cubeapi.JobReport{}), Out: openapi.JSON(cubeapi.TCAnswer{}), Security: httpapi.AuthJobToken},
			Handler:   svc.serveReport,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxCommit, Tag: "lifecycle", Summary: "Creates a template from the disk of a sandbox or snapshot and returns the job immediately.", In: openapi.JSON(client.CommitRequest{}), Out: openapi.JSON(client.JobResponse{}), Security: httpapi.AuthAPIKey},
			Access:    httpapi.Write,
			Handler:   svc.serveCommit,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshotRoot, Tag: "lifecycle", Summary: "Streams a snapshot's root file system to the template center as a tar archive.", Params: []openapi.Param{httpapi.Required("snapshot_id")}, Out: openapi.Bytes("application/x-tar"), Security: httpapi.AuthRoleToken},
			Handler:   svc.serveSnapshotRoot,
		},
	}
}
