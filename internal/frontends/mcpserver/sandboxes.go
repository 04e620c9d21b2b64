package mcpserver

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// SessionLabel marks the sandboxes that a server has created.
const SessionLabel = "paddock.mcp.session"

const (
	pageSize = 100
	// cleanupTimeout bounds the calls that undo the work of a failed or canceled tool call.
	cleanupTimeout = 10 * time.Second
)

type sandboxRef struct {
	SandboxID string `json:"sandbox_id" jsonschema:"ID or name of the sandbox"`
}

type page struct {
	Cursor string `json:"cursor,omitempty" jsonschema:"next_cursor of the previous page"`
}

type sandboxInfo struct {
	SandboxID   string `json:"sandbox_id"`
	Name        string `json:"name,omitempty"`
	Status      string `json:"status"`
	TemplateID  string `json:"template_id"`
	IdleTimeout int64  `json:"idle_timeout_seconds" jsonschema:"-1 means none"`
	ExpiresAt   string `json:"expires_at,omitempty" jsonschema:"when the sandbox is paused, or a paused one deleted, unless it is used"`
	Reused      bool   `json:"reused,omitempty" jsonschema:"create_sandbox returned a sandbox that already existed"`
}

func infoOf(b *client.Sandbox) sandboxInfo {
	return sandboxInfo{SandboxID: b.SandboxID, Name: b.Name, Status: b.Status, TemplateID: b.TemplateID, IdleTimeout: b.Timeout, ExpiresAt: b.EndAt}
}

func (s *server) created(b *client.Sandbox) bool { return b.Labels[SessionLabel] == s.Session }

func (s *server) mayUse(b *client.Sandbox) bool { return s.AllSandboxes || s.created(b) }

// sandbox returns a sandbox that the tools may use, and replaces a name in ref with its ID. Every tool that takes a
// sandbox calls it first, and so acts on the one that was checked.
func (s *server) sandbox(ctx context.Context, ref *sandboxRef) (*client.Sandbox, error) {
	get := s.api.FindSandbox
	if sandbox.CheckID(ref.SandboxID) == nil {
		get = s.api.GetSandbox
	}
	b, err := get(ctx, ref.SandboxID)
	if errors.Is(err, fault.SandboxNotFound) || err == nil && !s.mayUse(b) {
		return nil, &fault.Error{
			Code: fault.SandboxNotFound, Message: "this session has no sandbox " + ref.SandboxID,
			Remedy: "use an ID or name from list_sandboxes or create_sandbox; other sandboxes need `paddock mcp --all-sandboxes`",
		}
	}
	if err == nil {
		ref.SandboxID = b.SandboxID
	}
	return b, err
}

type templateInfo struct {
	TemplateID string `json:"template_id"`
	Alias      string `json:"alias,omitempty"`
	Status     string `json:"status" jsonschema:"READY and PARTIALLY_READY templates can be used"`
	Image      string `json:"image,omitempty"`
}

type templateList struct {
	Templates  []templateInfo `json:"templates"`
	Default    string         `json:"default,omitempty" jsonschema:"the template that create_sandbox uses unless it is given one"`
	NextCursor string         `json:"next_cursor,omitempty"`
}

func (s *server) listTemplates(ctx context.Context, in page) (templateList, error) {
	found, next, err := s.api.ListTemplatesPage(ctx, client.TemplateQuery{Limit: pageSize, Cursor: in.Cursor})
	out := templateList{Templates: []templateInfo{}, Default: s.Template, NextCursor: next}
	for _, t := range found {
		out.Templates = append(out.Templates, templateInfo{TemplateID: t.TemplateID, Alias: t.Alias, Status: t.Status, Image: t.ImageInfo})
	}
	return out, err
}

type sandboxList struct {
	Sandboxes  []sandboxInfo `json:"sandboxes"`
	NextCursor string        `json:"next_cursor,omitempty"`
}

func (s *server) listSandboxes(ctx context.Context, in page) (sandboxList, error) {
	q := client.SandboxQuery{Limit: pageSize, Cursor: in.Cursor}
	if !s.AllSandboxes {
		q.Labels = map[string]string{SessionLabel: s.Session}
	}
	found, err := s.api.ListSandboxesPage(ctx, q)
	out := sandboxList{Sandboxes: []sandboxInfo{}, NextCursor: found.Next}
	for i := range found.Data {
		out.Sandboxes = append(out.Sandboxes, infoOf(&found.Data[i]))
	}
	return out, err
}

type createInput struct {
	Template    string            `json:"template,omitempty" jsonschema:"alias or ID from list_templates; required unless that list names a default"`
	Name        string            `json:"name,omitempty" jsonschema:"name that the other tools accept as sandbox_id: lowercase letters, digits and hyphens"`
	Reuse       bool              `json:"reuse,omitempty" jsonschema:"if a sandbox already has the name, return it, with the template and settings that it has"`
	Env         map[string]string `json:"env,omitempty" jsonschema:"environment variables for all commands"`
	IdleTimeout *int64            `json:"idle_timeout_seconds,omitempty" jsonschema:"pause the sandbox after this long without use; 1 to 86400"`
}

func (s *server) createSandbox(ctx context.Context, in createInput) (sandboxInfo, error) {
	template := cmp.Or(in.Template, s.Template)
	if template == "" {
		return sandboxInfo{}, &fault.Error{Code: fault.InvalidInput, Message: "template is required", Remedy: "pass an alias or ID from list_templates"}
	}
	timeout, err := seconds("idle_timeout_seconds", in.IdleTimeout, s.IdleTimeout, MaxIdleTimeout)
	if err != nil {
		return sandboxInfo{}, err
	}
	if in.Reuse && in.Name != "" { // a reuse would resume another session's sandbox
		if b, err := s.api.FindSandbox(ctx, in.Name); err == nil && !s.mayUse(b) {
			return sandboxInfo{}, nameTaken(in.Name)
		}
	}
	resp, err := s.api.CreateSandbox(ctx, client.SandboxCreateRequest{
		Name: in.Name, Reuse: in.Reuse, TemplateID: template, Envs: in.Env, Network: s.Network, Secure: new(true),
		Labels: map[string]string{SessionLabel: s.Session}, Timeout: new(client.Seconds(timeout)),
		OnTimeout: client.OnTimeoutPause, AutoResume: true, PausedRetention: client.Seconds(retention),
	})
	switch {
	case errors.Is(err, fault.AlreadyExists), resp.Reused && !s.mayUse(resp.Sandbox):
		return sandboxInfo{}, nameTaken(in.Name)
	case err != nil:
		return sandboxInfo{}, err
	}
	info := infoOf(resp.Sandbox)
	info.Reused = resp.Reused
	return info, nil
}

// nameTaken omits the holder's ID, because that may be another session's.
func nameTaken(name string) error {
	return &fault.Error{Code: fault.AlreadyExists, Message: "a sandbox has the name " + name, Remedy: "choose another name; if list_sandboxes shows that sandbox, reuse returns it"}
}

func (s *server) forkSandbox(ctx context.Context, in sandboxRef) (sandboxInfo, error) {
	parent, err := s.sandbox(ctx, &in)
	if err != nil {
		return sandboxInfo{}, err
	}
	batch, err := s.api.CloneSandbox(ctx, client.CloneRequest{
		SandboxID: in.SandboxID, Timeout: new(s.timeoutOfFork(parent)),
		OnTimeout: client.OnTimeoutPause, AutoResume: new(true), PausedRetention: client.Seconds(retention),
	})
	if err != nil {
		return sandboxInfo{}, err
	}
	id := batch.Data[0].SandboxID

	// The fork exists now, so it is either completed or deleted, even if the call was canceled.
	ctx = context.WithoutCancel(ctx)
	fork, err := s.adopt(ctx, id, parent)
	if err != nil {
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		defer cancel()
		return sandboxInfo{}, errors.Join(err, s.api.DeleteSandbox(ctx, id))
	}
	return infoOf(fork), nil
}

// timeoutOfFork returns the parent's timeout if that is one of the session's.
func (s *server) timeoutOfFork(parent *client.Sandbox) int64 {
	if s.created(parent) {
		return parent.Timeout
	}
	return client.Seconds(s.IdleTimeout)
}

// adopt gives a fork the session's label, which a parent from outside the session lacks.
func (s *server) adopt(ctx context.Context, id string, parent *client.Sandbox) (*client.Sandbox, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if s.created(parent) {
		return s.api.GetSandbox(ctx, id)
	}
	labels := map[string]string{}
	maps.Copy(labels, parent.Labels)
	labels[SessionLabel] = s.Session
	return s.api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, Labels: &labels})
}

func (s *server) deleteSandbox(ctx context.Context, in sandboxRef) (sandboxRef, error) {
	if _, err := s.sandbox(ctx, &in); err != nil {
		return in, err
	}
	return in, s.api.DeleteSandbox(ctx, in.SandboxID)
}
