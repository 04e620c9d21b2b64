package templates

import (
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

// Routes returns the HTTP routes that the Service serves.
func (svc *Service) Routes(center *url.URL) []httpapi.Route {
	toCenter, asMaster := svc.toCenter(center, ""), svc.toCenter(center, svc.CallbackToken.Reveal())
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathFromImage, Tag: "templates", Summary: "Builds a template from an image; answers the job at once.", In: openapi.JSON(cubeapi.FromImageRequest{}), Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveFromImage,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathFromImage, Tag: "templates", Summary: "A job as it stands.", Params: []openapi.Param{httpapi.Required("job_id")}, Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveJob,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "Makes a template of an artifact that is there; answers when its hosts have it.", In: openapi.JSON(cubeapi.TemplateCreateRequest{}), Out: openapi.JSON(cubeapi.TemplateAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveTemplateCreate,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathRedo, Tag: "templates", Summary: "Brings a template to hosts again, and builds its bytes again when they are gone.", In: openapi.JSON(cubeapi.RedoRequest{}), Out: openapi.JSON(cubeapi.RedoAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveRedo,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathMigrate, Tag: "templates", Summary: "Moves a template's bytes to the configured store.", In: openapi.JSON(cubeapi.MigrateRequest{}), Out: openapi.JSON(cubeapi.MigrateAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveMigrate,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathMigrate, Tag: "templates", Summary: "A job that migrates, as it stands.", Params: []openapi.Param{httpapi.Required("job_id")}, Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveMigrateJob,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathJobCancel, Tag: "templates", Summary: "Ends a job, wherever it stands; nothing of it is left.", Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveCancel,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathJobLogs, Tag: "templates", Summary: "What was said of a job, behind a line.", Params: []openapi.Param{{Name: "after", What: "the seq of the last line that the caller has", Type: "integer"}, {Name: "limit", What: "lines at most", Type: "integer"}, {Name: "wait", What: "seconds to wait for a line, at most 30", Type: "integer"}}, Out: openapi.JSON(cubeapi.JobLogAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveLogs,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathBuildStatus, Tag: "templates", Summary: "A job in the form of E2B clients.", Out: openapi.JSON(cubeapi.BuildStatusAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveBuildStatus,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "A page of templates; with template_id, one with its replicas.", Params: []openapi.Param{httpapi.Query("template_id", "id or alias"), httpapi.Query("include_request", "true: with the request it was made with"), httpapi.LimitParam, httpapi.CursorParam, httpapi.Query("status", "only those: READY, FAILED..."), httpapi.Query("instance_type", "only those"), httpapi.Query("alias", "only those whose alias begins so"), httpapi.Query("image", "only those whose image's name or digest has this in it")}, Out: openapi.Body{Value: cubeapi.TemplateListAnswer{}, Or: cubeapi.TemplateAnswer{}}, Security: httpapi.AuthAPIKey},
			Handler:   svc.serveTemplates,
		},
		{
			Operation: openapi.Operation{Method: "DELETE", Path: cubeapi.PathTemplate, Tag: "templates", Summary: "Deletes a template. 202: it is out of use, and hosts that are away are cleaned later.", In: openapi.JSON(cubeapi.TemplateDeleteRequest{}), Out: openapi.JSON(cubeapi.TemplateDeleteAnswer{}), Status: []int{http.StatusOK, http.StatusAccepted}, Security: httpapi.AuthAPIKey},
			Handler:   svc.serveTemplateDelete,
		},
		{
			Operation: openapi.Operation{Method: "PUT", Path: cubeapi.PathAlias, Tag: "templates", Summary: "Sets, moves or clears a template's alias.", In: openapi.Body{Value: cubeapi.AliasRequest{}, Optional: true}, Out: openapi.JSON(cubeapi.TemplateAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveAlias,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathReceipt, Tag: "templates", Summary: "What a template's image was made of.", Out: openapi.Bytes("application/json"), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveReceipt,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathTemplateCompat, Tag: "templates", Summary: "How far templates are behind what would be made today.", Out: openapi.JSON(cubeapi.CompatAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   asMaster.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathTemplateCompat, Tag: "templates", Summary: "Looks at hosts anew, or takes today's guest for one that nobody noted.", In: openapi.JSON(cubeapi.CompatRequest{}), Out: openapi.JSON(cubeapi.CompatActionAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   asMaster.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathRootfsArtifact, Tag: "templates", Summary: "What is known of an artifact, without its bytes.", Params: []openapi.Param{httpapi.Required("artifact_id"), {Name: "link", What: "true: with leave to download the bytes for a while", Type: "boolean"}}, Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveArtifact,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathArtifactDownload, Tag: "templates", Summary: "The bytes of an artifact, whole or in part.", Params: []openapi.Param{httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, when no header has it"), {Name: "Range", Header: true}}, Out: openapi.Bytes("application/octet-stream"), Status: []int{http.StatusOK, http.StatusPartialContent, http.StatusFound}, Security: httpapi.AuthArtifactToken},
			Handler:   toCenter.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathArtifactManifest, Tag: "templates", Summary: "Of which chunks an artifact is.", Params: []openapi.Param{httpapi.Required("artifact_id"), httpapi.Query("token", "the short-lived token, when no header has it")}, Out: openapi.Bytes("application/json"), Security: httpapi.AuthArtifactToken},
			Handler:   toCenter.ServeHTTP,
			Mode:      httpapi.Proxied,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathJobStatus, Tag: "templates", Summary: "The template centre's word of a job.", In: openapi.JSON(cubeapi.JobReport{}), Out: openapi.JSON(cubeapi.TCAnswer{}), Security: httpapi.AuthJobToken},
			Handler:   svc.serveReport,
		},
		{
			Operation: openapi.Operation{Method: "POST", Path: cubeapi.PathSandboxCommit, Tag: "lives", Summary: "Makes a template of what a sandbox or snapshot has on disk; answers the job at once.", In: openapi.JSON(cubeapi.CommitRequest{}), Out: openapi.JSON(cubeapi.JobAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   svc.serveCommit,
		},
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathSnapshotRoot, Tag: "lives", Summary: "The root of a snapshot, as a tar archive, for the template centre.", Params: []openapi.Param{httpapi.Required("snapshot_id")}, Out: openapi.Bytes("application/x-tar"), Security: httpapi.AuthRoleToken},
			Handler:   svc.serveRoot,
		},
	}
}
