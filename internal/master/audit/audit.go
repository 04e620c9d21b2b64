// Package audit records which user changed or accessed what, and serves that log.
package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/template"
)

// What the audit log calls the changes that users ask for.
const (
	ActionTemplateCreate      = "template.create"
	ActionTemplateDelete      = "template.delete"
	ActionTemplateRedo        = "template.redo"
	ActionTemplateMigrate     = "template.migrate"
	ActionJobCancel           = "job.cancel"
	ActionTemplateForceDelete = "template.force_delete"
	ActionAliasSet            = "alias.set"
	ActionAliasMove           = "alias.move"
	ActionAliasClear          = "alias.clear"
	ActionArtifactGC          = "artifact.gc"
	ActionHostRemove          = "host.remove"
	ActionHostCordon          = "host.cordon"
	ActionHostUncordon        = "host.uncordon"
	ActionHostDrain           = "host.drain"
	ActionHostLabel           = "host.label"
	ActionHostQuota           = "host.quota"

	ActionSandboxCreate   = "sandbox.create"
	ActionSandboxDelete   = "sandbox.delete"
	ActionSandboxExec     = "sandbox.exec"
	ActionFileRead        = "sandbox.file_read"
	ActionFileWrite       = "sandbox.file_write"
	ActionSandboxPause    = "sandbox.pause"
	ActionSandboxResume   = "sandbox.resume"
	ActionSandboxRollback = "sandbox.rollback"
	ActionSandboxTimeout  = "sandbox.timeout"
	ActionSandboxUpdate   = "sandbox.update"
	ActionSandboxClone    = "sandbox.clone"
	ActionSandboxCommit   = "sandbox.commit"
	ActionSnapshotCreate  = "snapshot.create"
	ActionSnapshotDelete  = "snapshot.delete"
	ActionOrphanRemove    = "orphan.remove"
)

type actorKey struct{}

// WithActor notes who calls, for what is written of it: which key by a fingerprint
// that tells keys apart and gives none away, and from where. Work that goes on
// behind the call keeps it.
func WithActor(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), actorKey{}, actorOf(r))))
	})
}

func actorOf(r *http.Request) string {
	key := r.Header.Get(cubeapi.HeaderAPIKey)
	if key == "" {
		_, key, _ = strings.Cut(r.Header.Get("Authorization"), " ")
	}
	who := "anonymous"
	if key != "" {
		sum := sha256.Sum256([]byte("paddock audit " + key))
		who = "key-" + hex.EncodeToString(sum[:])[:12]
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	return who + "@" + host
}

// Record notes a change that a user asked for, in the transaction that makes it.
// detail is pairs of a name and a value, and must hold no secret. What the system
// does by itself has no actor and is not noted.
func Record(ctx context.Context, tx *store.Tx, action, subject string, detail ...string) error {
	e, ok := auditEntry(ctx, action, subject, detail...)
	if !ok {
		return nil
	}
	return templatedb.AddAudit(ctx, tx, e)
}

// auditEntry returns the entry for an action; ok is false if no user asked for it.
func auditEntry(ctx context.Context, action, subject string, detail ...string) (e template.AuditEntry, ok bool) {
	actor, ok := ctx.Value(actorKey{}).(string)
	e = template.AuditEntry{Actor: actor, Action: action, Subject: subject, RequestID: logs.RequestID(ctx)}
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
	return Record(ctx, tx, ActionSandboxCreate, string(s.ID), "template", string(s.TemplateID), "snapshot", string(s.Life.Snapshot), "secure", strconv.FormatBool(s.Life.AccessToken != ""))
}

func (l *Log) serveAudit(w http.ResponseWriter, r *http.Request) {
	answer := cubeapi.AuditAnswer{Envelope: cubeapi.OK(httpapi.RequestID(r)), Data: []cubeapi.AuditEntry{}}
	l.flush(r.Context())
	limit, after, err := httpapi.ParsePage(r)
	if err == nil {
		err = l.db.View(r.Context(), func(tx *store.Tx) error {
			list, err := templatedb.ListAudit(r.Context(), tx, r.URL.Query().Get("subject"), after.Place, limit+1)
			answer.Data = answer.Data[:0]
			for i, e := range list {
				if i == limit {
					last := list[limit-1]
					answer.NextCursor = httpapi.Cursor{Place: templatedb.Place{At: last.At, ID: last.ID}}.String()
					break
				}
				answer.Data = append(answer.Data, cubeapi.AuditEntry{ID: e.ID, At: httpapi.Timestamp(e.At), Actor: e.Actor, Action: e.Action, Subject: e.Subject, RequestID: e.RequestID, Detail: e.Detail})
			}
			return err
		})
	}
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, answer)
}

// Routes returns the HTTP routes that the Log serves.
func (l *Log) Routes() []httpapi.Route {
	return []httpapi.Route{
		{
			Operation: openapi.Operation{Method: "GET", Path: cubeapi.PathAudit, Tag: "audit", Summary: "What users changed, newest first.", Params: []openapi.Param{httpapi.Query("subject", "only of this template, alias or host"), httpapi.LimitParam, httpapi.CursorParam}, Out: openapi.JSON(cubeapi.AuditAnswer{}), Security: httpapi.AuthAPIKey},
			Handler:   l.serveAudit,
		},
	}
}
