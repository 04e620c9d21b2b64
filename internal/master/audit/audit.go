// Package audit records which user changed or accessed what, and serves that log.
package audit

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// The actions in the audit log.
const (
	ActionTemplateCreate      = "template.create"
	ActionTemplateDelete      = "template.delete"
	ActionTemplateRedo        = "template.redo"
	ActionTemplateMigrate     = "template.migrate"
	ActionTemplateExport      = "template.export"
	ActionTemplateShare       = "template.share"
	ActionTemplateUnshare     = "template.unshare"
	ActionJobCancel           = "job.cancel"
	ActionTemplateForceDelete = "template.force_delete"
	ActionAliasSet            = "alias.set"
	ActionAliasMove           = "alias.move"
	ActionTagSet              = "tag.set"
	ActionTagRemove           = "tag.remove"
	ActionAliasClear          = "alias.clear"
	ActionUploadPrune         = "upload.prune"
	ActionArtifactGC          = "artifact.gc"
	ActionArtifactDiscard     = "artifact.discard"
	ActionHostRemove          = "host.remove"
	ActionHostToken           = "host.token"
	ActionHostJoin            = "host.join"
	ActionHostRevoke          = "host.revoke"
	ActionHostReadmit         = "host.readmit"
	ActionHostCordon          = "host.cordon"
	ActionHostUncordon        = "host.uncordon"
	ActionHostDrain           = "host.drain"
	ActionHostLabel           = "host.label"
	ActionHostQuota           = "host.quota"

	ActionEncryptionKeyRotate = "encryption_key.rotate"
	ActionEncryptionKeyReset  = "encryption_key.reset"

	ActionTenantCreate = "tenant.create"
	ActionTenantUpdate = "tenant.update"
	ActionTenantDelete = "tenant.delete"
	ActionSecretSet    = "secret.set"
	ActionSecretDelete = "secret.delete"
	ActionKeyCreate    = "key.create"
	ActionKeyRevoke    = "key.revoke"
	ActionSSOLogin     = "sso.login"
	ActionSSORefuse    = "sso.refuse"

	ActionSandboxCreate   = "sandbox.create"
	ActionSandboxDelete   = "sandbox.delete"
	ActionSandboxExec     = "sandbox.exec"
	ActionSandboxReattach = "sandbox.reattach"
	ActionSandboxWatch    = "sandbox.watch"
	ActionFileRead        = "sandbox.file_read"
	ActionFileWrite       = "sandbox.file_write"
	ActionSandboxPause    = "sandbox.pause"
	ActionSandboxResume   = "sandbox.resume"
	ActionSandboxRollback = "sandbox.rollback"
	ActionSandboxTimeout  = "sandbox.timeout"
	ActionSandboxRotate   = "sandbox.rotate_tokens"
	ActionSandboxResize   = "sandbox.resize"
	ActionSandboxUpdate   = "sandbox.update"
	ActionSandboxClone    = "sandbox.clone"
	ActionSandboxCommit   = "sandbox.commit"
	ActionSnapshotCreate  = "snapshot.create"
	ActionSnapshotDelete  = "snapshot.delete"
	ActionRequestRevoke   = "request.revoke"
	ActionVolumeCreate    = "volume.create"
	ActionVolumeDelete    = "volume.delete"
	ActionVolumeRestore   = "volume.restore"
	ActionStatePersist    = "state.persist"
	ActionStateMove       = "state.move"
	ActionStateEvict      = "state.evict"

	ActionStateAdopt      = "state.adopt"
	ActionStateErase      = "state.erase"
	ActionStateExpire     = "state.expire"
	ActionRecover         = "installation.recover"
	ActionUpgradeFinalize = "upgrade.finalize"
	ActionRuntimeRetire   = "runtime.retire"

	ActionWebhookCreate    = "webhook.create"
	ActionWebhookUpdate    = "webhook.update"
	ActionWebhookDelete    = "webhook.delete"
	ActionWebhookRedeliver = "webhook.redeliver"
	ActionWebhookTest      = "webhook.test"

	ActionOrphanRemove     = "orphan.remove"
	ActionOrphanQuarantine = "orphan.quarantine"
	ActionOrphanRecover    = "orphan.recover"
)

type actorKey struct{}

// WithActor identifies the caller for the audit log, by a fingerprint of its key and by its
// address. Background work started by the call inherits the actor.
func WithActor(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), actorKey{}, actorOf(r))))
	})
}

// AsComponent names a background component as the actor of the changes made with ctx.
func AsComponent(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, actorKey{}, name)
}

type ownerKey struct{}

// For files the entries recorded with ctx under the tenant that owns their subject. Otherwise they
// belong to the caller's tenant, which differs when an operator acts on another's object.
func For(ctx context.Context, tenant string) context.Context {
	return context.WithValue(ctx, ownerKey{}, tenant)
}

func ownerOf(ctx context.Context) string {
	if tenant, ok := ctx.Value(ownerKey{}).(string); ok {
		return tenant
	}
	return auth.PrincipalOf(ctx).Tenant
}

func actorOf(r *http.Request) string {
	actor := "anonymous"
	if key := auth.APIKeyOf(r.Header); key != "" {
		actor = auth.KeyID(key)
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	return actor + "@" + host
}

// Record writes an audit entry in the transaction of the change. detail holds name and value pairs,
// and must contain no secret. Nothing is recorded if ctx has no actor.
func Record(ctx context.Context, tx *store.Tx, action, subject string, detail ...string) error {
	e, ok := auditEntry(ctx, action, subject, detail...)
	if !ok {
		return nil
	}
	return templatedb.AddAudit(ctx, tx, e)
}

// auditEntry returns the entry for an action; ok is false if ctx has no actor.
func auditEntry(ctx context.Context, action, subject string, detail ...string) (e template.AuditEntry, ok bool) {
	actor, ok := ctx.Value(actorKey{}).(string)
	e = template.AuditEntry{Tenant: ownerOf(ctx), Actor: actor, Action: action, Subject: subject, RequestID: logs.RequestID(ctx)}
	detail = append([]string{"person", auth.PrincipalOf(ctx).Person}, detail...)
	for i := 0; i+1 < len(detail); i += 2 {
		if detail[i+1] == "" {
			continue
		}
		if e.Detail == nil {
			e.Detail = map[string]string{}
		}
		e.Detail[detail[i]] = httpapi.Clip(detail[i+1])
	}
	return e, ok
}

// RecordCreate records the creation of a sandbox.
func RecordCreate(ctx context.Context, tx *store.Tx, s sandbox.Sandbox) error {
	var volumes []string
	for _, m := range spec.NamedVolumes(s) {
		if m.ReadOnly {
			m.Name += "@" + m.Version
		}
		volumes = append(volumes, m.Name)
	}
	return Record(ctx, tx, ActionSandboxCreate, string(s.ID), "template", string(s.TemplateID), "snapshot", string(s.Lifecycle.Snapshot), "secure", strconv.FormatBool(s.Lifecycle.AccessToken != ""),
		"volumes", strings.Join(volumes, ","), "name", s.Name)
}

func parseFilter(r *http.Request) (templatedb.AuditFilter, error) {
	q := r.URL.Query()
	f := templatedb.AuditFilter{Tenant: httpapi.TenantFilter(r.Context()), Subject: q.Get("subject")}
	var errs [5]error
	f.Action, errs[0] = httpapi.ParseText(q, "action")
	f.Actor, errs[1] = httpapi.ParseText(q, "actor")
	f.Search, errs[2] = httpapi.ParseText(q, "q")
	f.Since, errs[3] = httpapi.ParseTime(q, "since")
	f.Until, errs[4] = httpapi.ParseTime(q, "until")
	return f, cmp.Or(errs[:]...)
}

func (l *Log) serveAudit(r *http.Request) (resp client.AuditResponse, err error) {
	ctx := r.Context()
	l.flush(ctx)
	limit, after, pageErr := httpapi.ParsePage(r)
	f, err := parseFilter(r)
	if err := cmp.Or(pageErr, err); err != nil {
		return resp, err
	}
	list, err := store.Read(ctx, l.db, func(tx *store.Tx) ([]template.AuditEntry, error) {
		return templatedb.ListAudit(ctx, tx, f, after.Cursor, limit+1)
	})
	resp = client.AuditResponse{Envelope: httpapi.OK(r, ""), Data: []client.AuditEntry{}}
	if len(list) > limit {
		last := list[limit-1]
		list, resp.NextCursor = list[:limit], httpapi.Cursor{Cursor: templatedb.Cursor{At: last.At, ID: last.ID}}.String()
	}
	nameOf := l.db.TenantNamer(ctx)
	for _, e := range list {
		if e.Tenant != tenant.OperatorOwner {
			e.Tenant = nameOf(e.Tenant)
		}
		resp.Data = append(resp.Data, client.AuditEntry{ID: e.ID, Tenant: e.Tenant, At: httpapi.Timestamp(e.At), Actor: e.Actor, Action: e.Action, Subject: e.Subject, RequestID: e.RequestID, Detail: e.Detail})
	}
	return resp, err
}

func (l *Log) Routes() []httpapi.Route {
	return httpapi.Tagged("audit",
		httpapi.Read.Route("GET", roleapi.PathAudit, "List audit log entries, newest first.", httpapi.NoBody(l.serveAudit),
			httpapi.Query("subject", "filter by template, alias, sandbox or host"),
			httpapi.Query("action", "filter by the start of the action, such as sandbox."),
			httpapi.Query("actor", "filter by the start of the actor, such as a key's ID"),
			httpapi.SearchParam("the subject, action, actor, request ID or detail"), httpapi.Query("since", "filter by earliest time, in RFC 3339"),
			httpapi.Query("until", "omit entries at or after this time"), httpapi.LimitParam, httpapi.CursorParam),
	)
}
