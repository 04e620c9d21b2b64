package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Values of [Job.Status]. StatusReady and StatusFailed are final.
const (
	StatusPending = "PENDING"
	StatusRunning = "RUNNING"
	StatusBuilt   = "BUILT" // the artifact is stored and awaits distribution
	StatusReady   = "READY"
	StatusFailed  = "FAILED"
)

// Job is an asynchronous build, redo or migration of a template.
type Job struct {
	JobID              string           `json:"job_id"`
	TemplateID         string           `json:"template_id,omitempty"`
	RequestID          string           `json:"request_id,omitempty"`
	AttemptNo          int              `json:"attempt_no,omitempty"`
	RetryOfJobID       string           `json:"retry_of_job_id,omitempty"`
	Operation          string           `json:"operation,omitempty"` // CREATE, REDO or MIGRATE
	RedoMode           string           `json:"redo_mode,omitempty"` // ALL, NODES, FAILED_ONLY or FAILED_NODES
	RedoScope          []string         `json:"redo_scope,omitempty"`
	ResumePhase        string           `json:"resume_phase,omitempty"` // the phase in which a redo started
	ArtifactID         string           `json:"artifact_id,omitempty"`
	SpecFingerprint    string           `json:"template_spec_fingerprint,omitempty"`
	Priority           int              `json:"priority,omitempty"`
	QueuePosition      int              `json:"queue_position,omitempty"` // set while PENDING; 1 is next
	QueueLength        int              `json:"queue_length,omitempty"`
	Status             string           `json:"status"`
	Phase              string           `json:"phase,omitempty"`
	Progress           int              `json:"progress"` // percent
	ErrorMessage       string           `json:"error_message,omitempty"`
	ErrorCode          string           `json:"error_code,omitempty"`
	ErrorRemedy        string           `json:"error_remedy,omitempty"` // the usual remedy for ErrorCode
	ExpectedNodeCount  int              `json:"expected_node_count,omitempty"`
	ReadyNodeCount     int              `json:"ready_node_count,omitempty"`
	FailedNodeCount    int              `json:"failed_node_count,omitempty"`
	TemplateStatus     string           `json:"template_status,omitempty"`
	ArtifactStatus     string           `json:"artifact_status,omitempty"`
	PullTotalBytes     int64            `json:"pull_total_bytes,omitempty"`
	PullDoneBytes      int64            `json:"pull_downloaded_bytes,omitempty"`
	PullTotalLayers    int              `json:"pull_total_layers,omitempty"`
	PullDoneLayers     int              `json:"pull_completed_layers,omitempty"`
	PullBytesPerSecond int64            `json:"pull_speed_bps,omitempty"`
	Alias              string           `json:"alias,omitempty"`
	SourceImageRef     string           `json:"source_image_ref,omitempty"`
	SourceImageDigest  string           `json:"source_image_digest,omitempty"`
	Artifact           *Artifact        `json:"artifact,omitempty"`
	PhaseStartedMS     map[string]int64 `json:"phase_started_ms,omitempty"` // start of each phase, in Unix milliseconds
	CreatedAt          string           `json:"created_at,omitempty"`
	UpdatedAt          string           `json:"updated_at,omitempty"`
	// Resources are those of each sandbox of the template.
	Resources *TemplateResources `json:"resources,omitempty"`
	// Warnings describe the parts of the image's configuration that the template does not apply.
	Warnings []string `json:"warnings,omitempty"`
}

// JobResponse contains one job.
type JobResponse struct {
	Envelope `schema:"JobAnswer"`
	Job      *Job          `json:"job,omitempty"`
	Download *DownloadLink `json:"download,omitempty"` // set only on request
}

func (c *Client) callForJob(ctx context.Context, method, path string, in any) (*Job, error) {
	resp, err := callFor[JobResponse](ctx, c, method, path, in)
	return resp.Job, err
}

// GetJob returns the current state of a job.
func (c *Client) GetJob(ctx context.Context, id string) (*Job, error) {
	return c.callForJob(ctx, http.MethodGet, query{"job_id": {id}}.on("/cube/template/from-image"), nil)
}

// GetJobOfRequest returns the job that the request with the given ID created.
func (c *Client) GetJobOfRequest(ctx context.Context, requestID string) (*Job, error) {
	return c.callForJob(ctx, http.MethodGet, query{"request_id": {requestID}}.on("/cube/template/from-image"), nil)
}

// WaitForJob waits until a job finishes and returns its final state. If the job
// failed, WaitForJob returns both the job and an [*Error] with the job's error
// code. Canceling ctx does not cancel the job.
func (c *Client) WaitForJob(ctx context.Context, id string) (*Job, error) {
	for log := (JobLogResponse{}); !log.Ended; {
		var err error
		if log, err = c.JobLogs(ctx, id, log.Next, 30*time.Second); err != nil {
			return nil, err
		}
	}
	job, err := c.GetJob(ctx, id)
	if job == nil || job.Status != StatusFailed {
		return job, err
	}
	message := fmt.Sprintf("job %s failed: %s", id, strings.TrimSuffix(job.ErrorMessage, ": "+job.ErrorCode))
	return job, callError(ctx, fault.FromName(cmp.Or(job.ErrorCode, fault.Internal.Name), 0, message))
}

// CancelJob cancels an unfinished job. Canceling it again succeeds. For a job
// that finished in any other way, the error code is "state_conflict".
func (c *Client) CancelJob(ctx context.Context, id string) (*Job, error) {
	return c.callForJob(ctx, http.MethodPost, "/cube/template/jobs/"+url.PathEscape(id)+"/cancel", nil)
}

// JobLogResponse contains lines of a job's log, oldest first.
type JobLogResponse struct {
	Envelope `schema:"JobLogAnswer"`
	JobID    string       `json:"job_id"`
	Status   string       `json:"status"`
	Lines    []JobLogLine `json:"lines"`
	Next     int64        `json:"next"`  // the value of after for the next call
	Ended    bool         `json:"ended"` // the job has finished and no more lines follow
}

// JobLogLine is one line of a job's log.
type JobLogLine struct {
	Seq    int64  `json:"seq"`
	At     string `json:"at"`
	Source string `json:"source"` // "master" or "templatecenter"
	Line   string `json:"line"`
}

// JobLogs returns the log lines of a job whose sequence numbers exceed after. If
// there are none yet, it waits for up to wait, which must not exceed 30 seconds.
func (c *Client) JobLogs(ctx context.Context, id string, after int64, wait time.Duration) (JobLogResponse, error) {
	path := fmt.Sprintf("/cube/template/jobs/%s/logs?after=%d&wait=%d", url.PathEscape(id), after, int(wait.Seconds()))
	return callFor[JobLogResponse](ctx, c, http.MethodGet, path, nil)
}

// BuildStatusResponse is the status of a job in the format of E2B clients.
type BuildStatusResponse struct {
	Envelope     `schema:"BuildStatusAnswer"`
	BuildID      string `json:"build_id"`
	TemplateID   string `json:"template_id"`
	AttemptNo    int    `json:"attempt_no"`
	RetryOfJobID string `json:"retry_of_job_id,omitempty"`
	Status       string `json:"status"` // "building", "ready" or "error"
	Progress     int    `json:"progress"`
	Message      string `json:"message"`
}

// GetBuildStatus returns the status of a job in the format of E2B clients.
func (c *Client) GetBuildStatus(ctx context.Context, id string) (BuildStatusResponse, error) {
	return callFor[BuildStatusResponse](ctx, c, http.MethodGet, "/cube/template/build/"+url.PathEscape(id)+"/status", nil)
}
