package workspacehttp

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	executorAgent = "agent"
	blockText     = "text"
)

// Run is one agent session and what it delivered. Its Workspace is not shown.
type Run struct {
	ID           workspace.RunID       `json:"id"`
	ProjectID    workspace.ProjectID   `json:"projectId"`
	Kind         workspace.RunKind     `json:"kind"`
	SubjectID    string                `json:"subjectId"` // the issue or workflow
	ActorUserID  workspace.UserID      `json:"actorUserId"`
	ExecutorType string                `json:"executorType"`
	ExecutorID   string                `json:"executorId"`
	BaseRef      string                `json:"baseRef"`
	Status       workspace.RunStatus   `json:"status"`
	Phase        workspace.RunState    `json:"phase"`
	ThreadState  workspace.ThreadState `json:"threadState"`
	EndReason    workspace.Reason      `json:"endReason,omitempty"`
	ErrorCode    workspace.Reason      `json:"errorCode,omitempty"`
	Residual     bool                  `json:"residual"` // the sandbox may still be running
	Delivery     Delivery              `json:"delivery"`
	Publication  *Publication          `json:"publication,omitempty"`
	Version      int64                 `json:"version"`
	CreatedAt    string                `json:"createdAt"`
	CheckResult  *CheckResult          `json:"checkResult,omitempty"` // absent until the check starts or the run settles
	EndedAt      string                `json:"endedAt,omitempty"`     // when its outcome became final
	RunSettings
	AgentVersion string   `json:"agentVersion,omitempty"`
	SandboxID    string   `json:"sandboxId,omitempty"`    // in the sandbox API; it stays after the sandbox has ended
	BaseCommitID string   `json:"baseCommitId,omitempty"` // once the repository is checked out
	Usage        Usage    `json:"usage"`
	Error        *Failure `json:"error,omitempty"`   // if the run, its delivery or the latest attempt to deliver failed
	Warning      *Failure `json:"warning,omitempty"` // while the run is in progress and its model requests fail
	// SetupStatus is running, succeeded, cached or failed; unavailable if the template's guest is too
	// old to run a setup; and empty if the run has none.
	SetupStatus string         `json:"setupStatus,omitempty"`
	Egress      *EgressSummary `json:"egress,omitempty"` // absent if its egress log is empty
}

// EgressSummary describes a run's egress log.
type EgressSummary struct {
	// Blocked has up to 10 entries of allowOut that would have allowed traffic that was blocked.
	Blocked []string `json:"blocked,omitempty"`
}

// Delivery is the progress of saving a run's work.
type Delivery struct {
	State     workspace.DeliveryState `json:"state"`
	Attempts  int                     `json:"attempts"`
	ErrorCode workspace.Reason        `json:"errorCode,omitempty"`
	Revision  *Revision               `json:"revision,omitempty"` // in the state failed, the latest autosave, if there is one
	// AutosavedAt is the time as of which the work of a run in progress is saved.
	AutosavedAt   string `json:"autosavedAt,omitempty"`
	AutosaveError string `json:"autosaveError,omitempty"` // why its last autosave failed
}

// Revision is the verified work of a run.
type Revision struct {
	ID            workspace.RevisionID `json:"id"`
	BaseCommitID  string               `json:"baseCommitId"`
	FinalCommitID string               `json:"finalCommitId"`
	Ref           string               `json:"ref"`
	Bundle        *StoredObject        `json:"bundle,omitempty"` // omitted if nothing changed
	History       StoredObject         `json:"history"`
	Changes       *ChangeCounts        `json:"changes,omitempty"` // absent for an autosave, and if the sandbox reported none
	// AutosavedAt is set if the run could not deliver. The Revision has its work as of that time.
	AutosavedAt string `json:"autosavedAt,omitempty"`
}

// StoredObject is an object in the operator's store.
type StoredObject struct {
	Key    string `json:"key"`
	Size   uint64 `json:"sizeBytes"`
	SHA256 string `json:"sha256"`
}

// RunList is a page of runs.
type RunList page[Run]

func showRun(req *request, r *workspace.Run) Run {
	d := r.Delivery
	return Run{
		ID: r.ID, ProjectID: r.Project, Kind: r.Kind, SubjectID: r.Subject, ActorUserID: r.Actor, ExecutorType: executorAgent,
		ExecutorID: r.Plugin, BaseRef: r.Ref, Status: r.Status(), Phase: r.State, ThreadState: r.Thread.State,
		EndReason: r.End, ErrorCode: r.Failure, Residual: r.Residual, Version: r.Version, CreatedAt: showTime(r.Created),
		EndedAt:     showEnd(r),
		RunSettings: showSettings(req, r), AgentVersion: r.PluginVersion, SandboxID: r.SubstrateID, Usage: Usage(r.Usage), Error: (*Failure)(r.Explanation()),
		CheckResult: showCheck(r.CheckResult),
		Publication: showPublication(r.Publication),
		Delivery: Delivery{
			State: d.State, Attempts: d.Attempts, ErrorCode: d.Failure, Revision: showRevision(d.Revision),
			AutosavedAt: showAutosaveTime(r.Autosaves.Latest), AutosaveError: r.Autosaves.Failure,
		},
		Warning: (*Failure)(r.Warning()), BaseCommitID: r.BaseCommit, SetupStatus: string(r.SetupStatus()), Egress: showEgress(r.Egress),
	}
}

func showEgress(e workspace.Egress) *EgressSummary {
	if e.Key == "" {
		return nil
	}
	return &EgressSummary{Blocked: e.Blocked}
}

func showAutosaveTime(v *workspace.Revision) string {
	if v == nil || v.AutosavedAt.IsZero() {
		return ""
	}
	return showTime(v.AutosavedAt)
}

func showRevision(v *workspace.Revision) *Revision {
	if v == nil {
		return nil
	}
	out := &Revision{ID: v.ID, BaseCommitID: v.BaseCommit, FinalCommitID: v.FinalCommit, Ref: v.Ref, History: StoredObject(v.History), AutosavedAt: showAutosaveTime(v)}
	out.Changes = (*ChangeCounts)(v.Changes)
	if v.Bundle.Key != "" {
		out.Bundle = new(StoredObject(v.Bundle))
	}
	return out
}

// CreateRunRequest gives a task to an agent, which is a selected plugin or agent/NAME.
type CreateRunRequest struct {
	ExecutorType string   `json:"executorType" api:"required" enum:"agent"`
	ExecutorID   string   `json:"executorId" api:"required"`
	Input        RunInput `json:"input" api:"required"`
}

// RunInput is the task of a run.
type RunInput struct {
	ProjectID      workspace.ProjectID `json:"projectId"`
	Prompt         string              `json:"prompt"`
	BaseRef        string              `json:"baseRef,omitempty"`
	ResumeRunID    workspace.RunID     `json:"resumeRunId,omitempty"` // run whose Revision to start from
	GitName        string              `json:"gitName,omitempty"`
	GitEmail       string              `json:"gitEmail,omitempty"`
	ModelBindingID string              `json:"modelBindingId,omitempty"`
}

func (r *request) subject() (workspace.RunKind, string) {
	if issue := r.PathValue("issue"); issue != "" {
		return workspace.IssueRun, issue
	}
	return workspace.WorkflowRun, r.PathValue("workflow")
}

func createRun(r *request, body CreateRunRequest) cloud.CreateRun {
	in := body.Input
	r.oneOf("executorType", body.ExecutorType, executorAgent)
	if in.ProjectID == "" {
		r.reject(badField(fault.InvalidInput, "input.projectId", "is missing"))
	}
	kind, subject := r.subject()
	return cloud.CreateRun{Project: in.ProjectID, Prompt: []string{in.Prompt}, Resume: in.ResumeRunID, RunSpec: workspace.RunSpec{
		Kind: kind, Subject: subject, Plugin: body.ExecutorID, Ref: in.BaseRef, ModelBinding: in.ModelBindingID,
		Git: workspace.GitIdentity{Name: in.GitName, Email: in.GitEmail},
	}}
}

func listRuns(r *request) cloud.ListRuns {
	kind, subject := r.subject()
	return cloud.ListRuns{Kind: kind, Subject: subject, Page: r.idPage()}
}

func getRun(r *request) cloud.GetRun { return cloud.GetRun{Run: r.run()} }

// CancelRunRequest ends a run early; with Force, without waiting for its agent.
type CancelRunRequest struct {
	Force bool `json:"force"`
}

func cancelRun(r *request, in CancelRunRequest) cloud.CancelRun {
	return cloud.CancelRun{Run: r.run(), Force: in.Force}
}

func deleteRun(r *request, in VersionRequest) cloud.DeleteRun {
	return cloud.DeleteRun{Run: r.run(), Version: in.Version}
}

// Thread is a page of a run's conversation. To follow it, poll with the last entry's Seq as the cursor.
type Thread struct {
	State workspace.ThreadState `json:"state"`
	page[Entry]
}

// Entry is a message or an agent record. A record that could break a client's JSON parser is sent as
// RecordBase64, so that the other entries remain readable.
type Entry struct {
	Seq          int64                `json:"seq"`
	Source       workspace.Source     `json:"source"`
	Kind         string               `json:"kind"`
	TurnID       workspace.TurnID     `json:"turnId,omitempty"`
	Status       workspace.TurnStatus `json:"status,omitempty"` // set for user messages
	Content      []ContentBlock       `json:"content,omitempty"`
	Record       json.RawMessage      `json:"record,omitempty"`
	RecordBase64 []byte               `json:"recordBase64,omitempty"`
	Truncated    bool                 `json:"truncated,omitempty"`
	CreatedAt    string               `json:"createdAt"`
}

// ContentBlock is a part of a message. Its only type is "text".
type ContentBlock struct {
	Type string `json:"type"`
	Text string `json:"text"`
}

func showThread(_ *request, p cloud.ThreadPage) Thread {
	out := Thread{State: p.Thread.State}
	out.Items = mapSlice(p.Entries, func(e *workspace.Entry) Entry { return showEntry(p.Thread, e) })
	if n := len(p.Entries); n > 0 && p.Entries[n-1].Seq < p.Thread.Length {
		out.NextCursor = strconv.FormatInt(p.Entries[n-1].Seq, 10)
	}
	return out
}

func showEntry(t workspace.Thread, e *workspace.Entry) Entry {
	out := Entry{
		Seq: e.Seq, Source: e.Source, Kind: e.Kind, TurnID: e.Turn, Status: t.Status(e), Truncated: e.Truncated, CreatedAt: showTime(e.Created),
		Content: mapSlice(e.Content, func(text string) ContentBlock { return ContentBlock{Type: blockText, Text: text} }),
	}
	if checkObject(e.Record, keepCase) == nil {
		out.Record = e.Record
	} else {
		out.RecordBase64 = e.Record
	}
	return out
}

func readThread(r *request) cloud.ReadThread {
	p := r.page()
	after, err := strconv.ParseInt(cmp.Or(p.After, "0"), 10, 64)
	if err != nil || after < 0 {
		r.reject(badField(fault.InvalidInput, "after", "must be the seq of an entry"))
	}
	return cloud.ReadThread{Run: r.run(), After: after, Limit: p.Limit}
}

// MessageRequest is a user's turn.
type MessageRequest struct {
	Content []ContentBlock `json:"content" api:"required"`
}

func sendMessage(r *request, in MessageRequest) cloud.SendMessage {
	return cloud.SendMessage{Run: r.run(), Content: mapSlice(in.Content, func(b ContentBlock) string {
		r.oneOf("content.type", b.Type, blockText)
		return b.Text
	})}
}

// EmptyRequest is the body of a write that needs only its path.
type EmptyRequest struct{}

func endThread(r *request, _ EmptyRequest) cloud.EndThread { return cloud.EndThread{Run: r.run()} }
