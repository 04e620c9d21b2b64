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
	ID           workspace.RunID       `json:"id"`                    // the run's ID
	ProjectID    workspace.ProjectID   `json:"projectId"`             // the Project's ID
	Kind         workspace.RunKind     `json:"kind"`                  // whether it belongs to an issue or a workflow, or stands alone
	SubjectID    string                `json:"subjectId"`             // the issue or workflow
	ActorUserID  workspace.UserID      `json:"actorUserId"`           // the user who requested it
	ExecutorType string                `json:"executorType"`          // always "agent"
	ExecutorID   string                `json:"executorId"`            // the agent: a plugin's ID, or agent/NAME
	BaseRef      string                `json:"baseRef"`               // the ref that it started from
	Status       workspace.RunStatus   `json:"status"`                // its progress or outcome
	Phase        workspace.RunState    `json:"phase"`                 // the current step, which is "done" once it has been cleaned up
	ThreadState  workspace.ThreadState `json:"threadState"`           // the state of its conversation
	EndReason    workspace.Reason      `json:"endReason,omitempty"`   // why the session ended, such as user_ended, cancelled or agent_failed
	ErrorCode    workspace.Reason      `json:"errorCode,omitempty"`   // why the server gave up on the run, such as sandbox_lost
	Residual     bool                  `json:"residual"`              // the sandbox may still be running
	Delivery     Delivery              `json:"delivery"`              // whether its work is saved
	Publication  *Publication          `json:"publication,omitempty"` // its pull request, if publishing was requested
	Version      int64                 `json:"version"`               // increases when it changes
	CreatedAt    string                `json:"createdAt"`             // when it was created
	CheckResult  *CheckResult          `json:"checkResult,omitempty"` // absent until the check starts or the run settles
	EndedAt      string                `json:"endedAt,omitempty"`     // when its outcome became final
	RunSettings
	AgentVersion string   `json:"agentVersion,omitempty"` // the version of the agent's package
	SandboxID    string   `json:"sandboxId,omitempty"`    // its sandbox in the sandbox API; it stays after the sandbox has ended
	BaseCommitID string   `json:"baseCommitId,omitempty"` // the starting commit, once the repository is checked out
	Usage        Usage    `json:"usage"`                  // its use of the model
	Error        *Failure `json:"error,omitempty"`        // set if the run, its delivery or the latest attempt to deliver failed
	Warning      *Failure `json:"warning,omitempty"`      // set while the run is in progress and its model requests fail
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
	State     workspace.DeliveryState `json:"state"`               // its progress or outcome
	Attempts  int                     `json:"attempts"`            // number of attempts so far
	ErrorCode workspace.Reason        `json:"errorCode,omitempty"` // why the latest attempt failed
	Revision  *Revision               `json:"revision,omitempty"`  // the saved work; in the state failed, the latest autosave, if there is one
	// AutosavedAt is the time as of which the work of a run in progress is saved.
	AutosavedAt   string `json:"autosavedAt,omitempty"`
	AutosaveError string `json:"autosaveError,omitempty"` // why its last autosave failed
}

// Revision is the verified work of a run.
type Revision struct {
	ID            workspace.RevisionID `json:"id"`                // the Revision's ID
	BaseCommitID  string               `json:"baseCommitId"`      // the commit that the run started from
	FinalCommitID string               `json:"finalCommitId"`     // the commit that has its work
	Ref           string               `json:"ref"`               // the bundle's only ref
	Bundle        *StoredObject        `json:"bundle,omitempty"`  // a Git bundle of the commits after the base; omitted if nothing changed
	History       StoredObject         `json:"history"`           // all records of the session, one JSON object per line
	Changes       *ChangeCounts        `json:"changes,omitempty"` // the size of its diff; absent for an autosave, and if the sandbox reported none
	// AutosavedAt is set if the run could not deliver. The Revision has its work as of that time.
	AutosavedAt string `json:"autosavedAt,omitempty"`
}

// StoredObject is an object in the operator's store.
type StoredObject struct {
	Key    string `json:"key"`       // its key in the store
	Size   uint64 `json:"sizeBytes"` // size of the content
	SHA256 string `json:"sha256"`    // SHA-256 of the content, in hex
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
	ExecutorType string   `json:"executorType" api:"required" enum:"agent"` // always "agent"
	ExecutorID   string   `json:"executorId" api:"required"`                // the agent: a plugin's ID, or agent/NAME
	Input        RunInput `json:"input" api:"required"`                     // the task
}

// RunInput is the task of a run.
type RunInput struct {
	ProjectID      workspace.ProjectID `json:"projectId"`                // the Project's ID
	Prompt         string              `json:"prompt"`                   // what the agent should do
	BaseRef        string              `json:"baseRef,omitempty"`        // the ref to start from; empty: the default branch
	ResumeRunID    workspace.RunID     `json:"resumeRunId,omitempty"`    // run whose Revision to start from
	GitName        string              `json:"gitName,omitempty"`        // the author's name in the agent's commits
	GitEmail       string              `json:"gitEmail,omitempty"`       // the author's email address in the agent's commits
	ModelBindingID string              `json:"modelBindingId,omitempty"` // name of the model to use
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
	Force bool `json:"force"` // stop the sandbox at once and discard the work; for administrators
}

func cancelRun(r *request, in CancelRunRequest) cloud.CancelRun {
	return cloud.CancelRun{Run: r.run(), Force: in.Force}
}

func deleteRun(r *request, in VersionRequest) cloud.DeleteRun {
	return cloud.DeleteRun{Run: r.run(), Version: in.Version}
}

// Thread is a page of a run's conversation. To follow it, poll with the last [Entry.Seq] as the cursor.
type Thread struct {
	State workspace.ThreadState `json:"state"` // the state of the conversation
	page[Entry]
}

// Entry is a message or an agent record. A record that could break a client's JSON parser is sent as
// RecordBase64, so that the other entries remain readable.
type Entry struct {
	Seq          int64                `json:"seq"`                    // its position, from 1 and without gaps
	Source       workspace.Source     `json:"source"`                 // "system" for the prompt, "user" or "node"
	Kind         string               `json:"kind"`                   // "message", or the type of the record, such as "update" or "turnEnded"
	TurnID       workspace.TurnID     `json:"turnId,omitempty"`       // the turn that it belongs to
	Status       workspace.TurnStatus `json:"status,omitempty"`       // for a user's message: queued, delivered or discarded
	Content      []ContentBlock       `json:"content,omitempty"`      // the parts of a message
	Record       json.RawMessage      `json:"record,omitempty"`       // untrusted JSON from the sandbox; its field "update" is an Agent Client Protocol session update
	RecordBase64 []byte               `json:"recordBase64,omitempty"` // replaces Record if that is not safe to parse as JSON
	Truncated    bool                 `json:"truncated,omitempty"`    // only the Revision's history has the whole record
	CreatedAt    string               `json:"createdAt"`              // when it was created
}

// ContentBlock is a part of a message. Its only type is "text".
type ContentBlock struct {
	Type string `json:"type"` // always "text"
	Text string `json:"text"` // the text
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
	Content []ContentBlock `json:"content" api:"required"` // the parts of the message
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
