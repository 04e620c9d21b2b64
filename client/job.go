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
	JobID              string             `json:"job_id"`                              // the job's ID
	TemplateID         string             `json:"template_id,omitempty"`               // the template's ID
	RequestID          string             `json:"request_id,omitempty"`                // the request that started it
	AttemptNo          int                `json:"attempt_no,omitempty"`                // counts the template's jobs, from 1
	RetryOfJobID       string             `json:"retry_of_job_id,omitempty"`           // the template's previous job
	Operation          string             `json:"operation,omitempty"`                 // CREATE, REDO or MIGRATE
	RedoMode           string             `json:"redo_mode,omitempty"`                 // ALL, NODES, FAILED_ONLY or FAILED_NODES
	RedoScope          []string           `json:"redo_scope,omitempty"`                // the hosts that a redo was limited to
	ResumePhase        string             `json:"resume_phase,omitempty"`              // the phase in which a redo started
	ArtifactID         string             `json:"artifact_id,omitempty"`               // the ID of the artifact, which is a template's ext4 image
	SpecFingerprint    string             `json:"template_spec_fingerprint,omitempty"` // digest of the template's settings, by which equal requests are recognized
	Priority           int                `json:"priority,omitempty"`                  // -100 to 100; higher is built first
	QueuePosition      int                `json:"queue_position,omitempty"`            // set while PENDING; 1 is next
	QueueLength        int                `json:"queue_length,omitempty"`              // number of waiting jobs; set while PENDING
	Status             string             `json:"status"`                              // the job's status: PENDING, RUNNING, BUILT, and finally READY or FAILED
	Phase              string             `json:"phase,omitempty"`                     // the current step, such as PULLING, BUILDING_EXT4 or DISTRIBUTING
	Progress           int                `json:"progress"`                            // percent complete
	ErrorMessage       string             `json:"error_message,omitempty"`             // why it failed, or a warning about its result
	ErrorCode          string             `json:"error_code,omitempty"`                // the error code of a failure
	ErrorRemedy        string             `json:"error_remedy,omitempty"`              // the usual remedy for ErrorCode
	ExpectedNodeCount  int                `json:"expected_node_count,omitempty"`       // hosts that should get the template
	ReadyNodeCount     int                `json:"ready_node_count,omitempty"`          // hosts on which it is ready
	FailedNodeCount    int                `json:"failed_node_count,omitempty"`         // hosts on which it failed
	TemplateStatus     string             `json:"template_status,omitempty"`           // the template's status, such as READY or PARTIALLY_READY
	ArtifactStatus     string             `json:"artifact_status,omitempty"`           // the artifact's status, such as BUILDING or READY
	PullTotalBytes     int64              `json:"pull_total_bytes,omitempty"`          // size of the image's layers
	PullDoneBytes      int64              `json:"pull_downloaded_bytes,omitempty"`     // how much of the layers has been pulled
	PullTotalLayers    int                `json:"pull_total_layers,omitempty"`         // number of the image's layers
	PullDoneLayers     int                `json:"pull_completed_layers,omitempty"`     // number of layers that have been pulled
	PullBytesPerSecond int64              `json:"pull_speed_bps,omitempty"`            // speed of the pull, in bytes per second
	Alias              string             `json:"alias,omitempty"`                     // the alias that the template gets when it is ready
	SourceImageRef     string             `json:"source_image_ref,omitempty"`          // the container image, such as "registry.example/app:1"
	SourceImageDigest  string             `json:"source_image_digest,omitempty"`       // the digest that the image's reference resolved to
	Artifact           *Artifact          `json:"artifact,omitempty"`                  // the ext4 image, once there is one
	PhaseStartedMS     map[string]int64   `json:"phase_started_ms,omitempty"`          // start of each phase, in Unix milliseconds
	CreatedAt          string             `json:"created_at,omitempty"`                // when it was created
	UpdatedAt          string             `json:"updated_at,omitempty"`                // when it last changed
	Resources          *TemplateResources `json:"resources,omitempty"`                 // the size of each sandbox of the template
	// Warnings describe the parts of the image's configuration that the template does not apply.
	Warnings []string `json:"warnings,omitempty"`
}

// JobResponse contains one job.
type JobResponse struct {
	Envelope `schema:"JobAnswer"`
	Job      *Job          `json:"job,omitempty"`      // the job; poll it until it is READY or FAILED
	Download *DownloadLink `json:"download,omitempty"` // a link to the artifact; set only on request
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
	JobID    string       `json:"job_id"` // the job's ID
	Status   string       `json:"status"` // the job's status: PENDING, RUNNING, BUILT, and finally READY or FAILED
	Lines    []JobLogLine `json:"lines"`  // the lines after the requested one
	Next     int64        `json:"next"`   // the value of after for the next call
	Ended    bool         `json:"ended"`  // the job has finished and no more lines follow
}

// JobLogLine is one line of a job's log.
type JobLogLine struct {
	Seq    int64  `json:"seq"`    // the line's number
	At     string `json:"at"`     // when it was logged
	Source string `json:"source"` // "master" or "templatecenter"
	Line   string `json:"line"`   // the text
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
	BuildID      string `json:"build_id"`                  // the job's ID
	TemplateID   string `json:"template_id"`               // the template's ID
	AttemptNo    int    `json:"attempt_no"`                // counts the template's jobs, from 1
	RetryOfJobID string `json:"retry_of_job_id,omitempty"` // the template's previous job
	Status       string `json:"status"`                    // "building", "ready" or "error"
	Progress     int    `json:"progress"`                  // percent complete
	Message      string `json:"message"`                   // describes the state or the failure
}

// GetBuildStatus returns the status of a job in the format of E2B clients.
func (c *Client) GetBuildStatus(ctx context.Context, id string) (BuildStatusResponse, error) {
	return callFor[BuildStatusResponse](ctx, c, http.MethodGet, "/cube/template/build/"+url.PathEscape(id)+"/status", nil)
}
