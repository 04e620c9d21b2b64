package roleapi

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// Paths of builds from a Dockerfile. All but the first are for the template center.
const (
	PathBuild        = "/cube/template/build"
	PathBuildSandbox = "/internal/template/jobs/{job_id}/sandbox"
	PathBuildGuest   = "/internal/template/jobs/{job_id}/sandbox/guest"
)

// BuildSandboxRequest asks for the sandbox of a build stage. It replaces the job's previous one.
type BuildSandboxRequest struct {
	Holder     string `json:"holder"`      // with Epoch, the builder's lease on the job
	Epoch      int64  `json:"epoch"`       // the epoch of the builder's lease
	ArtifactID string `json:"artifact_id"` // the sandbox's image
	ExtraBytes int64  `json:"extra_bytes"` // size of the files that are extracted over it
	// Built registers the artifact after the master reported it missing. Such a request creates no sandbox.
	Built *JobReport `json:"built,omitempty"`
}

// BuildSandboxResponse identifies the new sandbox. If it has none, the caller repeats the request once the
// job that distributes the image has finished.
type BuildSandboxResponse struct {
	SandboxID   string `json:"sandbox_id,omitempty"`   // the sandbox's ID
	AccessToken string `json:"access_token,omitempty"` // authenticates to its guest
	AwaitJobID  string `json:"await_job_id,omitempty"` // the job that distributes the image
}

// BuildSandboxRelease deletes a build's sandbox, or with Keep leaves it to the user.
type BuildSandboxRelease struct {
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	Keep      bool   `json:"keep,omitempty"`            // leave the sandbox to the user, for debugging
}

// BuildSandboxNetwork denies a build's sandbox all egress, or restores the build's policy.
type BuildSandboxNetwork struct {
	SandboxID string `json:"sandbox_id" api:"required"` // the sandbox's ID
	Offline   bool   `json:"offline,omitempty"`         // deny all egress
}

func jobPath(pattern, jobID string) string {
	return strings.Replace(pattern, "{job_id}", url.PathEscape(jobID), 1)
}

// CreateBuildSandbox creates a sandbox for the tenant of a job.
func (c *ReportClient) CreateBuildSandbox(ctx context.Context, jobID string, r BuildSandboxRequest) (resp BuildSandboxResponse, err error) {
	err = c.Call(ctx, http.MethodPost, jobPath(PathBuildSandbox, jobID), r, &resp)
	return resp, err
}

// ReleaseBuildSandbox ends a job's use of its sandbox.
func (c *ReportClient) ReleaseBuildSandbox(ctx context.Context, jobID string, r BuildSandboxRelease) error {
	return c.Call(ctx, http.MethodDelete, jobPath(PathBuildSandbox, jobID), r, nil)
}

// SetBuildNetwork returns once the sandbox's host has applied the change.
func (c *ReportClient) SetBuildNetwork(ctx context.Context, jobID string, r BuildSandboxNetwork) error {
	return c.Call(ctx, http.MethodPut, jobPath(PathBuildSandbox, jobID), r, nil)
}

// DialBuildGuest connects to the guest of a job's sandbox.
func (c *ReportClient) DialBuildGuest(ctx context.Context, jobID, sandboxID string) (*client.PortConn, error) {
	// The master serves the same stream as for port forwarding.
	return client.New(c.Base, "", client.WithInsecureHTTP(), client.WithHTTPClient(c.HTTP), client.WithRequestHook(func(r *http.Request) {
		r.URL.Path = strings.TrimSuffix(r.URL.Path, PathSandboxForward) + jobPath(PathBuildGuest, jobID)
		r.Header.Set(c.Header, c.Secret)
	})).DialPort(ctx, sandboxID, 0)
}
