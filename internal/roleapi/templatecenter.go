package roleapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// TCBuildRequest submits a persisted job to the template center. It is the only way in which credentials
// reach a builder.
type TCBuildRequest struct {
	JobID      string                  `json:"job_id" api:"required"`      // the job's ID
	TemplateID string                  `json:"template_id" api:"required"` // the template's ID
	Request    client.FromImageRequest `json:"request" api:"required"`     // the user's request, with its credentials
	EnvdData   []byte                  `json:"envd_data,omitempty"`        // the guest agent that the request's envd_sha256 identifies
	Secrets    map[string][]byte       `json:"secrets,omitempty"`          // values of RUN --mount=type=secret
	// Trace carries the W3C trace context, so that the build joins the trace.
	Trace map[string]string `json:"trace,omitempty"`
}

// TCAnswer is the template center's generic response. A failure sets the HTTP status and Error.
type TCAnswer struct {
	Status     string            `json:"status,omitempty"`      // accepted, deleted, ok, not_ready
	JobID      string            `json:"job_id,omitempty"`      // the job's ID
	ArtifactID string            `json:"artifact_id,omitempty"` // the ID of the artifact, which is a template's ext4 image
	Error      *fault.Detail     `json:"error,omitempty"`       // set if the call failed
	Checks     map[string]string `json:"checks,omitempty"`      // for each dependency of a health check, "ok" or the problem
}

// TCDeleteRequest identifies an artifact whose data and row are to be deleted.
type TCDeleteRequest struct {
	ArtifactID string `json:"artifact_id" api:"required"` // the ID of the artifact, which is a template's ext4 image
}

// JobReport is the template center's report on a job to the master: progress, BUILT with the artifact, or
// FAILED. Omitted fields keep their values.
type JobReport struct {
	Status             string `json:"status,omitempty"`                    // RUNNING, BUILT, FAILED
	Phase              string `json:"phase,omitempty"`                     // the current step, such as PULLING, BUILDING_EXT4 or DISTRIBUTING
	Progress           int    `json:"progress,omitempty"`                  // percent complete
	ErrorMessage       string `json:"error_message,omitempty"`             // why the build failed
	ErrorCode          string `json:"error_code,omitempty"`                // the error code of a failure
	ArtifactID         string `json:"artifact_id,omitempty"`               // the ID of the artifact, which is a template's ext4 image
	SourceImageDigest  string `json:"source_image_digest,omitempty"`       // the digest that the image's reference resolved to
	SpecFingerprint    string `json:"template_spec_fingerprint,omitempty"` // digest of the template's settings, by which equal requests are recognized
	PullTotalBytes     int64  `json:"pull_total_bytes,omitempty"`          // size of the image's layers
	PullDoneBytes      int64  `json:"pull_downloaded_bytes,omitempty"`     // how much of the layers has been pulled
	PullTotalLayers    int    `json:"pull_total_layers,omitempty"`         // number of the image's layers
	PullDoneLayers     int    `json:"pull_completed_layers,omitempty"`     // number of layers that have been pulled
	PullBytesPerSecond int64  `json:"pull_speed_bps,omitempty"`            // speed of the pull, in bytes per second

	// The builder's lease on the job, and its log lines since the last report. Reporters without a lease
	// omit them.
	Holder string     `json:"holder,omitempty"` // with Epoch, the builder's lease on the job
	Epoch  int64      `json:"epoch,omitempty"`  // the epoch of the builder's lease
	Log    []LogEntry `json:"log,omitempty"`    // log lines since the last report
	// LogFrom is the 1-based position of the first line of Log in this builder's log, or 0 if it is unknown.
	LogFrom int64 `json:"log_from,omitempty"`

	// With BUILT only.
	TemplateID     string       `json:"template_id,omitempty"`     // the template's ID
	ContentKey     string       `json:"content_key,omitempty"`     // digest of the build's inputs; builds with the same key share an artifact
	Ext4Path       string       `json:"ext4_path,omitempty"`       // where the store keeps the artifact
	Ext4SHA256     string       `json:"ext4_sha256,omitempty"`     // SHA-256 of the ext4 image, in hex
	Ext4SizeBytes  int64        `json:"ext4_size_bytes,omitempty"` // size of the ext4 image
	ManifestSHA256 string       `json:"manifest_sha256,omitempty"` // digest of the chunk manifest, if there is one
	StorageBackend string       `json:"storage_backend,omitempty"` // "dir" or "s3"
	ObjectKey      string       `json:"object_key,omitempty"`      // the artifact's key in the store
	ImageConfig    *ImageConfig `json:"image_config,omitempty"`    // the image's runtime configuration
	Reused         bool         `json:"reused,omitempty"`          // an identical artifact already existed
	Warnings       []string     `json:"warnings,omitempty"`        // parts of the image's configuration that the template does not apply
	// From a build's HEALTHCHECK, for a request that has no such setting.
	Probe *client.Probe `json:"probe,omitempty"` // the probe of HEALTHCHECK
}

// CenterStopped begins the error message of a build that a shutdown canceled. The Python SDK looks for these words.
const CenterStopped = "the template center stopped"

// LogEntry is a line of a build log.
type LogEntry struct {
	AtMS int64  `json:"at_ms"` // unix milliseconds
	Line string `json:"line"`  // the text
}

// ImageConfig is the runtime configuration of an image.
type ImageConfig struct {
	Entrypoint []string `json:"entrypoint,omitempty"`  // the image's ENTRYPOINT
	Cmd        []string `json:"cmd,omitempty"`         // the image's CMD
	Env        []string `json:"env,omitempty"`         // its variables, as NAME=VALUE
	WorkingDir string   `json:"working_dir,omitempty"` // the directory in which commands run
	User       string   `json:"user,omitempty"`        // the image's USER

	Devcontainer string            `json:"devcontainer,omitempty"` // the label devcontainer.metadata
	Users        map[string]uint32 `json:"users,omitempty"`        // uids by name, if a build made the image
	HealthCheck  string            `json:"health_check,omitempty"` // Docker's Healthcheck object in JSON, if the image has a check
	StopSignal   string            `json:"stop_signal,omitempty"`  // the image's STOPSIGNAL
	Labels       map[string]string `json:"labels,omitempty"`       // the image's labels
}

// TCArtifactRequest names an artifact.
type TCArtifactRequest struct {
	ArtifactID string `json:"artifact_id"` // the ID of the artifact, which is a template's ext4 image
}

// TCArtifactAnswer describes an artifact's stored data.
type TCArtifactAnswer struct {
	Status     string `json:"status"`                // DataPresent, DataUploaded or DataReused
	ArtifactID string `json:"artifact_id"`           // the ID of the artifact, which is a template's ext4 image
	Backend    string `json:"storage_backend"`       // the configured store: "dir" or "s3"
	ObjectKey  string `json:"object_key"`            // the artifact's key in the store
	Legacy     bool   `json:"legacy,omitempty"`      // the data is still in the legacy directory
	Path       string `json:"ext4_path,omitempty"`   // where the store keeps the artifact
	SHA256     string `json:"ext4_sha256,omitempty"` // set if the data was read
	SizeBytes  int64  `json:"ext4_size_bytes"`       // size of the ext4 image
}

// Values of TCArtifactAnswer.Status.
const (
	DataPresent  = "there"
	DataUploaded = "uploaded"
	DataReused   = "reused"
)

// StatArtifact returns the location and size of an artifact's data, and with verify also its hash. Only
// fault.ArtifactNotFound proves that the data is gone.
func (c *CenterClient) StatArtifact(ctx context.Context, id string, verify bool) (a TCArtifactAnswer, err error) {
	if verify {
		return c.CheckArtifact(ctx, id, CheckContent)
	}
	return c.CheckArtifact(ctx, id, CheckSize)
}

// CheckDepth is how thoroughly the template center checks an artifact.
type CheckDepth string

// The depths.
const (
	CheckSize     CheckDepth = ""         // in a directory, also that every chunk exists
	CheckReadable CheckDepth = "readable" // CheckChunks, unless that is costly and has succeeded recently
	CheckChunks   CheckDepth = "chunks"   // every chunk exists, or the single object can be read
	CheckContent  CheckDepth = "content"  // reads everything, and returns the hash
)

// CheckArtifact is StatArtifact at any depth.
func (c *CenterClient) CheckArtifact(ctx context.Context, id string, depth CheckDepth) (a TCArtifactAnswer, err error) {
	q := url.Values{"artifact_id": {id}}
	if depth == CheckContent {
		q.Set("verify", "true")
	} else if depth != CheckSize {
		q.Set("depth", string(depth))
	}
	return a, c.Call(ctx, http.MethodGet, PathTCArtifactStat+"?"+q.Encode(), nil, &a)
}

// MoveArtifact copies an artifact's data to the template center's configured store. Once the row refers to
// that store, another call removes the legacy copy. It is idempotent.
func (c *CenterClient) MoveArtifact(ctx context.Context, id string) (a TCArtifactAnswer, err error) {
	return a, c.Call(ctx, http.MethodPost, PathTCArtifactMove, TCArtifactRequest{id}, &a)
}

// UploadArtifact stores an artifact's bytes, and its receipt if there is one.
func (c *CenterClient) UploadArtifact(ctx context.Context, id string, data, receipt io.Reader) (a TCArtifactAnswer, err error) {
	body, pw := io.Pipe()
	form := multipart.NewWriter(pw)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = pw.CloseWithError(writeUpload(form, id, data, receipt)) // never fails
	}()
	defer func() {
		_ = body.Close() // unblocks the writer
		<-done
	}()
	resp, err := c.Do(ctx, http.MethodPost, PathTCArtifactUpload, body, form.FormDataContentType())
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&a); err != nil {
		return a, fault.Wrap(fault.PeerUnavailable, err, "read the response to the upload of artifact %s", id)
	}
	return a, nil
}

// writeUpload writes the id first, because the receiver needs it before the data.
func writeUpload(form *multipart.Writer, id string, data, receipt io.Reader) error {
	if err := form.WriteField("artifact_id", id); err != nil {
		return err
	}
	if receipt != nil {
		part, err := form.CreateFormFile("receipt", id+".receipt.json")
		if err == nil {
			_, err = io.Copy(part, receipt)
		}
		if err != nil {
			return err
		}
	}
	part, err := form.CreateFormFile("file", id+".ext4")
	if err == nil {
		_, err = io.Copy(part, data)
	}
	if err != nil {
		return err
	}
	return form.Close()
}

// CenterClient is the master's client of the template center.
type CenterClient struct{ apicall.Caller }

// NewCenterClient returns a client of the template center at base.
func NewCenterClient(base, token string) *CenterClient {
	return &CenterClient{newCaller(base, HeaderCallbackToken, token, "template center")}
}

// Build submits a job. A duplicate submission succeeds, because the first response may have been lost. A
// missing or inactive job is fault.JobNotFound.
func (c *CenterClient) Build(ctx context.Context, r TCBuildRequest) error {
	err := c.Call(ctx, http.MethodPost, PathTCBuild, r, nil)
	if errors.Is(err, fault.AttemptInProgress) {
		return nil
	}
	return err
}

// DeleteArtifact deletes an artifact's data and row.
func (c *CenterClient) DeleteArtifact(ctx context.Context, id string) error {
	return c.Call(ctx, http.MethodPost, PathTCArtifactDelete, TCDeleteRequest{ArtifactID: id}, nil)
}

// Receipt returns the JSON record of an artifact's inputs, or fault.ArtifactNotFound. The caller must close
// it.
func (c *CenterClient) Receipt(ctx context.Context, id string) (io.ReadCloser, error) {
	resp, err := c.Do(ctx, http.MethodGet, PathTCReceipt+"?artifact_id="+url.QueryEscape(id), nil, "") //nolint:bodyclose // the caller closes it
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// ReportClient is the template center's client of the master.
type ReportClient struct{ apicall.Caller }

// NewReportClient returns a client of the master at base.
func NewReportClient(base, token string) *ReportClient {
	return &ReportClient{newCaller(base, HeaderCallbackToken, token, "master")}
}

// With returns a copy of c that authenticates with token.
func (c *ReportClient) With(token string) *ReportClient {
	d := *c
	d.Secret = token
	return &d
}

// Root returns a snapshot's root file system as a tar archive. Reading a truncated one fails with
// io.ErrUnexpectedEOF.
func (c *ReportClient) Root(ctx context.Context, snapshotID string) (io.ReadCloser, error) {
	resp, err := c.Do(ctx, http.MethodGet, PathSnapshotRoot+"?snapshot_id="+url.QueryEscape(snapshotID), nil, "")
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Job sends a report on a job.
func (c *ReportClient) Job(ctx context.Context, jobID string, r JobReport) error {
	return c.Call(ctx, http.MethodPost, jobPath(PathJobStatus, jobID), r, nil)
}
