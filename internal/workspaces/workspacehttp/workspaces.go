package workspacehttp

import (
	"cmp"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Workspace is a checkout that outlives its sandboxes.
type Workspace struct {
	ID                workspace.ID           `json:"id"`                     // the Workspace's ID
	ProjectID         workspace.ProjectID    `json:"projectId"`              // the Project's ID
	CreatorUserID     workspace.UserID       `json:"creatorUserId"`          // the user who created it
	Kind              workspace.Kind         `json:"kind"`                   // a Project has one main Workspace, and any number of isolated ones
	Title             string                 `json:"title"`                  // a name for display
	BaseRef           string                 `json:"baseRef"`                // the ref that it started from
	BaseCommitID      string                 `json:"baseCommitId,omitempty"` // the starting commit, once the repository is checked out
	DesiredState      workspace.DesiredState `json:"desiredState"`           // the state that was requested
	ObservedState     workspace.State        `json:"observedState"`          // its actual state
	RuntimeGeneration workspace.Generation   `json:"runtimeGeneration"`      // increases with each new sandbox
	AdmissionOpen     bool                   `json:"admissionOpen"`          // it accepts new input
	OperationID       workspace.OperationID  `json:"operationId,omitempty"`  // unfinished operation
	SandboxID         string                 `json:"sandboxId,omitempty"`    // its sandbox in the sandbox API
	Error             *Failure               `json:"error,omitempty"`        // last reported failure, until an operation succeeds
	Control           Control                `json:"control"`                // who may send input
	Plugins           []PluginInstance       `json:"plugins"`                // the status of its plugins
	Version           int64                  `json:"version"`                // increases when it changes
	CreatedAt         string                 `json:"createdAt"`              // when it was created
}

// PluginInstance is a plugin's status as last reported by a Workspace's Node.
type PluginInstance struct {
	Identifier    string           `json:"identifier"`          // the plugin's ID
	PluginVersion string           `json:"pluginVersion"`       // the plugin's version
	ErrorCode     workspace.Reason `json:"errorCode,omitempty"` // why its installation failed
}

// WorkspaceList is a page of Workspaces.
type WorkspaceList page[Workspace]

func showWorkspace(r *request, w *workspace.Workspace) Workspace {
	return Workspace{
		ID: w.ID, ProjectID: w.Project, CreatorUserID: w.Creator, Kind: w.Kind, Title: w.Title, BaseRef: w.Ref, BaseCommitID: w.BaseCommit,
		DesiredState: w.Desired, ObservedState: w.State, RuntimeGeneration: w.Generation, AdmissionOpen: w.AdmissionOpen(),
		SandboxID: cmp.Or(w.Sandbox, &workspace.Sandbox{}).SubstrateID, Error: (*Failure)(w.Error),
		OperationID: w.Operation, Control: showControl(r, w), Version: w.Version, CreatedAt: showTime(w.Created),
		Plugins: mapSlice(slices.Sorted(maps.Keys(w.Plugins)), func(id string) PluginInstance {
			return PluginInstance{Identifier: id, PluginVersion: w.Plugins[id].Version, ErrorCode: w.Plugins[id].Failure}
		}),
	}
}

// WorkspaceChange is a Workspace and the operation that was started on it.
type WorkspaceChange struct {
	Resource  Workspace `json:"resource"`  // the Workspace
	Operation Operation `json:"operation"` // the operation; poll it for the outcome
}

func showChange(r *request, a cloud.Accepted) WorkspaceChange {
	return WorkspaceChange{Resource: showWorkspace(r, a.Workspace), Operation: showOperation(r, a.Operation)}
}

// CreateWorkspaceRequest describes a new Workspace.
type CreateWorkspaceRequest struct {
	Title   string `json:"title" api:"required"` // a name for display
	BaseRef string `json:"baseRef"`              // the ref to start from; empty: the default branch
}

func createWorkspace(r *request, in CreateWorkspaceRequest) cloud.CreateWorkspace {
	return cloud.CreateWorkspace{Project: r.project(), Title: in.Title, Ref: in.BaseRef}
}

func getWorkspace(r *request) cloud.GetWorkspace { return cloud.GetWorkspace{Workspace: r.workspace()} }

func listWorkspaces(r *request) cloud.ListWorkspaces {
	return cloud.ListWorkspaces{Project: r.project(), Page: r.idPage()}
}

// SessionRequest is a write by the holder of a Workspace's control. Version is Control.Version for routes
// under /control, and Workspace.Version elsewhere.
type SessionRequest struct {
	Version   int64               `json:"version" api:"required"`   // the resource's current version; a stale one gets 409
	SessionID workspace.SessionID `json:"sessionId" api:"required"` // the session that holds the control
}

func change(kind workspace.OperationKind) func(*request, SessionRequest) cloud.ChangeWorkspace {
	return func(r *request, in SessionRequest) cloud.ChangeWorkspace {
		return cloud.ChangeWorkspace{Workspace: r.workspace(), Kind: kind, Version: in.Version, Session: in.SessionID}
	}
}

func adminStop(r *request, in VersionRequest) cloud.ChangeWorkspace {
	return cloud.ChangeWorkspace{Workspace: r.workspace(), Kind: workspace.AdministrativeStop, Version: in.Version}
}

// Control describes who may send input to a Workspace.
type Control struct {
	State        workspace.ControlState `json:"state"`                  // whether the control is free, held or changing hands
	ControlEpoch workspace.ControlEpoch `json:"controlEpoch"`           // increases when control is acquired, so that earlier holders are rejected
	HolderUserID workspace.UserID       `json:"holderUserId,omitempty"` // the user who holds it
	SessionID    workspace.SessionID    `json:"sessionId,omitempty"`    // the holder's session; shown to the holder only
	ExpiresAt    string                 `json:"expiresAt,omitempty"`    // when it lapses unless it is renewed
	Version      int64                  `json:"version"`                // increases when it changes
}

func showControl(r *request, w *workspace.Workspace) Control {
	c := w.Control
	out := Control{State: c.State, ControlEpoch: c.Epoch, Version: c.Version}
	if c.InSession() {
		out.HolderUserID, out.ExpiresAt = c.User, showTime(c.Expires)
		if c.User == r.caller.User && !r.principal.readOnly {
			out.SessionID = c.Session
		}
	}
	return out
}

func acquireControl(r *request, in VersionRequest) cloud.AcquireControl {
	return cloud.AcquireControl{Workspace: r.workspace(), Version: in.Version}
}

func (in SessionRequest) session(r *request) cloud.ControlSession {
	return cloud.ControlSession{Workspace: r.workspace(), Session: in.SessionID, Version: in.Version}
}

func renewControl(r *request, in SessionRequest) cloud.RenewControl {
	return cloud.RenewControl{ControlSession: in.session(r)}
}

func releaseControl(r *request, in SessionRequest) cloud.ReleaseControl {
	return cloud.ReleaseControl{ControlSession: in.session(r)}
}

// ForceStop is a request to terminate a sandbox without quiescing its Node.
type ForceStop struct {
	ID          workspace.ForceStopID    `json:"id"`          // the force stop's ID
	ActorUserID workspace.UserID         `json:"actorUserId"` // the user who requested it
	Reason      string                   `json:"reason"`      // the administrator's explanation
	State       workspace.ForceStopState `json:"state"`       // its progress
	Version     int64                    `json:"version"`     // increases when it changes
	CreatedAt   string                   `json:"createdAt"`   // when it was created
}

// WorkspaceForceStop is a Workspace with its latest force stop, if it had one.
type WorkspaceForceStop struct {
	Resource  Workspace  `json:"resource"`            // the Workspace
	ForceStop *ForceStop `json:"forceStop,omitempty"` // its latest force stop
}

func showForceStop(r *request, a cloud.Accepted) WorkspaceForceStop {
	out := WorkspaceForceStop{Resource: showWorkspace(r, a.Workspace)}
	if f := a.ForceStop; f != nil {
		out.ForceStop = &ForceStop{
			ID: f.ID, ActorUserID: f.Actor, Reason: f.Reason, State: f.State, Version: f.Version, CreatedAt: showTime(f.Created),
		}
	}
	return out
}

// ForceStopRequest accepts the loss of a Workspace's unsaved work.
type ForceStopRequest struct {
	Version         int64  `json:"version" api:"required"`         // the resource's current version; a stale one gets 409
	Reason          string `json:"reason" api:"required"`          // the administrator's explanation
	ImpactConfirmed bool   `json:"impactConfirmed" api:"required"` // must be true, to accept the loss of unsaved work
}

func forceStop(r *request, in ForceStopRequest) cloud.ForceStop {
	return cloud.ForceStop{Workspace: r.workspace(), Version: in.Version, Reason: in.Reason, ImpactConfirmed: in.ImpactConfirmed}
}

func getForceStop(r *request) cloud.GetForceStop { return cloud.GetForceStop{Workspace: r.workspace()} }
