package e2b

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"regexp"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const maxForks = 100

var idempotencyKeyForm = regexp.MustCompile(`^[a-z0-9-]+$`)

type createRequest struct {
	TemplateID      string            `json:"templateID"`
	Timeout         *int64            `json:"timeout"`
	Secure          *bool             `json:"secure"`
	Internet        *bool             `json:"allow_internet_access"`
	Metadata        map[string]string `json:"metadata"`
	EnvVars         map[string]string `json:"envVars" max:"10000"`
	Network         createNetwork     `json:"network"`
	AutoPause       bool              `json:"autoPause"`
	AutoPauseMemory *bool             `json:"autoPauseMemory"`
	AutoResume      struct {
		Enabled *bool `json:"enabled"`
	} `json:"autoResume"`
	VolumeMounts []volumeMount `json:"volumeMounts" max:"8"`
	sandboxSize
	cubeCreateFields

	PausedRetention *int64 `json:"pausedRetentionSeconds"`
	MCP             any    `json:"mcp"`
	IAM             any    `json:"iam"`
}

func (r createRequest) check() error {
	switch {
	case r.TemplateID == "":
		return fault.New(fault.InvalidInput, "templateID is missing")
	case r.Metadata[helperLabel] != "":
		return fault.New(fault.InvalidInput, "the metadata key %s is reserved", helperLabel)
	case r.PausedRetention != nil:
		return unsupported("pausedRetentionSeconds")
	case isFalse(r.Network.ExposeLocalhost):
		return unsupported("network.exposeLocalhostPorts: false")
	case r.MCP != nil:
		return unsupported("mcp")
	case r.IAM != nil:
		return unsupported("iam")
	case isFalse(r.AutoPauseMemory) && !r.AutoPause:
		return fault.New(fault.InvalidInput, "autoPauseMemory: false requires autoPause")
	case isFalse(r.AutoPauseMemory) && isTrue(r.AutoResume.Enabled):
		return fault.New(fault.InvalidInput, "autoPauseMemory: false cannot be combined with autoResume")
	case isFalse(r.Secure) && isFalse(r.Network.AllowPublicTraffic):
		return fault.New(fault.InvalidInput, "network.allowPublicTraffic: false requires secure")
	}
	return r.Network.check()
}

// native returns the master's form of the request, without its template and timeout.
func (r createRequest) native(internetByDefault bool) (client.SandboxCreateRequest, error) {
	out := client.SandboxCreateRequest{
		OnTimeout: onTimeout(r.AutoPause), AutoResume: isTrue(r.AutoResume.Enabled), Secure: new(!isFalse(r.Secure)),
		Labels: r.Metadata, Envs: r.EnvVars,
		E2B: &client.E2BOptions{InternetByDefault: internetByDefault, PauseFilesOnly: isFalse(r.AutoPauseMemory), HTTPSPorts: r.Network.HTTPSPorts},
	}
	for _, m := range r.VolumeMounts {
		out.NamedVolumes = append(out.NamedVolumes, client.NamedVolumeMount{Name: m.Name, Path: m.Path, ReadOnly: m.ReadOnly})
	}
	err := r.check()
	if err == nil {
		out.IdlePauseMS, err = idlePause(r.Metadata)
	}
	if err == nil {
		out.Network, err = r.Network.native(r.Internet)
	}
	return out, err
}

// turnedOff returns the settings that the request gives as false or empty, and so takes from no snapshot.
func (r createRequest) turnedOff() (settings []string) {
	if isFalse(r.AutoResume.Enabled) || r.Lifecycle != nil && isFalse(r.Lifecycle.AutoResume) {
		settings = append(settings, client.SettingAutoResume)
	}
	ifEmpty := func(list []string, setting string) {
		if list != nil && len(list) == 0 {
			settings = append(settings, setting)
		}
	}
	ifEmpty(r.Network.AllowOut, client.SettingAllowOut)
	ifEmpty(r.Network.DenyOut, client.SettingDenyOut)
	ifEmpty(r.Scope, client.SettingScope)
	return settings
}

func isTrue(b *bool) bool { return b != nil && *b }

func (c *call) create(defaultTimeout int64) error {
	var in createRequest
	if err := c.read(&in); err != nil {
		return err
	}
	req, err := in.native(c.cfg.InternetAccess)
	if err != nil {
		return err
	}
	if c.cube = c.cube || in.hasCubeFields(); c.cube {
		defaultTimeout = longTimeout
	}
	if req.Timeout, err = c.timeoutOr(in.Timeout, defaultTimeout); err != nil {
		return err
	}
	if err := c.applyCubeFields(in.cubeCreateFields, &req); err != nil {
		return err
	}
	req.Network = netpolicy.AllowFirst(req.Network)
	if req.RequestID, err = c.requestID(); err != nil {
		return err
	}
	created, err := c.createFrom(in, req)
	switch err = ruleError(err); {
	case errors.Is(err, fault.TemplateNotFound), errors.Is(err, fault.SnapshotNotFound):
		return templateNotFound(in.TemplateID, err)
	case errors.Is(err, fault.SubmissionConflict):
		return &apiError{err, http.StatusConflict, "idempotency_request_mismatch", "the Idempotency-Key was already used for a different request"}
	case errors.Is(err, fault.SandboxNotFound) && req.RequestID != "":
		return &apiError{err, http.StatusConflict, "", "the sandbox of this Idempotency-Key has terminated; use a new key"}
	case err != nil && req.RequestID == "":
		return c.unrepeatable(err)
	case err != nil:
		return err
	}
	out := connectionOf(created.Sandbox)
	if name, err := parseName(in.TemplateID); err == nil && name.base != out.TemplateID && created.Sandbox.SnapshotID == "" {
		out.Alias = name.base
	}
	return c.reply(http.StatusCreated, out)
}

// requestID derives the master's request ID from the Idempotency-Key, which may be too long for it.
func (c *call) requestID() (string, error) {
	keys := c.r.Header.Values("Idempotency-Key")
	if len(keys) == 0 {
		return "", nil
	}
	if len(keys) > 1 || len(keys[0]) > 255 || !idempotencyKeyForm.MatchString(keys[0]) {
		return "", fault.New(fault.InvalidInput, "Idempotency-Key: must be given once, as 1 to 255 characters of a-z, 0-9 and -")
	}
	sum := sha256.Sum256([]byte(keys[0]))
	return "e2b:" + hex.EncodeToString(sum[:]), nil
}

// createFrom creates a sandbox from the template, snapshot or image that in names.
func (c *call) createFrom(in createRequest, req client.SandboxCreateRequest) (client.SandboxResponse, error) {
	var created client.SandboxResponse
	found, err := c.lookUp(in.TemplateID, func(n name) (err error) {
		if req.TemplateID, err = c.resolve(n); err != nil {
			return err
		}
		if err := c.checkRestriction(req); err != nil {
			return err
		}
		created, err = c.createSized(req, in.sandboxSize)
		return err
	})
	if len(found) == 0 && namesImage(in.TemplateID) && errors.Is(err, fault.InvalidInput) {
		return c.createFromImage(in, req)
	}
	if len(found) == 0 {
		return created, err
	}
	req.TemplateID, req.SnapshotID, req.NoInherit = "", found[len(found)-1].SnapshotID, in.turnedOff()
	if err := c.checkRestriction(req); err != nil {
		return created, err
	}
	return c.createSized(req, in.sandboxSize)
}

// createFromImage creates a sandbox from the image that in names. The template of an image has neither a size nor an
// allow-list, so the request needs no preview.
func (c *call) createFromImage(in createRequest, req client.SandboxCreateRequest) (none client.SandboxResponse, _ error) {
	req.Image = in.TemplateID
	if err := in.apply(&req); err != nil {
		return none, err
	}
	created, err := c.api.CreateSandbox(c.ctx, req)
	if errors.Is(err, fault.WaitExpired) { // The usual message blames the number of sandboxes, but the build may have taken the time.
		return none, &apiError{error: err, status: fault.WaitExpired.HTTPStatus(), message: fault.Describe(err).Message + " (repeat the create)"}
	}
	return created, err
}

func templateNotFound(name string, err error) error {
	message := fmt.Sprintf("template '%s' not found", fault.Clip(name, 256))
	if remedy := template.StarterRemedy(name); remedy != "" {
		message += "; " + remedy
	}
	return &apiError{err, http.StatusNotFound, fault.TemplateNotFound.Name, message}
}

type forkResult struct {
	Sandbox *connection `json:"sandbox,omitempty"`
	Error   *errorBody  `json:"error,omitempty"`
}

func (c *call) fork() error {
	in := struct {
		Timeout *int64 `json:"timeout"`
		Count   int    `json:"count"`
	}{Count: 1}
	if err := c.read(&in); err != nil {
		return err
	}
	if in.Count < 1 || in.Count > maxForks {
		return fault.New(fault.InvalidInput, "count %d: must be 1 to %d", in.Count, maxForks)
	}
	// Newer SDKs omit the timeout and document the default of a create.
	timeout, err := c.timeoutOr(in.Timeout, longTimeout)
	if err != nil {
		return err
	}
	s, err := c.sandbox(c.api.GetSandbox)
	if err != nil {
		return err
	}
	if stateOf(s) == statePaused {
		return fault.New(fault.SandboxNotReady, "sandbox %s is paused: connect to it before forking it", s.SandboxID)
	}
	batch, err := c.api.CloneSandbox(c.ctx, client.CloneRequest{SandboxID: s.SandboxID, Count: in.Count, Timeout: timeout, Mode: client.BatchBestEffort})
	if err != nil {
		return c.unrepeatable(err)
	}
	results := make([]forkResult, len(batch.Data))
	for i, one := range batch.Data {
		if err := one.Err(); err != nil {
			results[i].Error = new(describe(err))
			continue
		}
		fork := connectionOf(s)
		fork.SandboxID, fork.AccessToken, fork.TrafficToken = one.SandboxID, one.AccessToken, one.TrafficToken
		results[i].Sandbox = &fork
	}
	return c.reply(http.StatusCreated, results)
}
