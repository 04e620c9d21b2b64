package workspaces

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// controlWait bounds the wait for a control that becomes idle without a user's help.
	controlWait = time.Minute
	// abandonTime bounds the release of a session after a failure. The session also expires by itself.
	abandonTime = 5 * time.Second
)

// Control says who may change a Workspace: nobody, one user's session, or an operation.
type Control struct {
	// State is idle, acquiring, held, maintenance, draining or reconciling.
	State        string `json:"state"`
	ControlEpoch int64  `json:"controlEpoch"`
	HolderUserID string `json:"holderUserId,omitempty"`
	// SessionID is shown only to the holder.
	SessionID string `json:"sessionId,omitempty"`
	ExpiresAt string `json:"expiresAt,omitempty"`
	Version   int64  `json:"version"`
}

// AcquireControl starts a control session, or joins the one that the user has, and returns once
// the Workspace's Node has confirmed it. It waits up to a minute for the previous holder's control
// to drain, or for a plugin operation. A session expires after a minute unless it is renewed.
func (c *Client) AcquireControl(ctx context.Context, workspaceID string) (Control, error) {
	control, _, err := c.acquireControl(ctx, workspaceID)
	return control, err
}

// acquireControl also reports whether the session is new.
func (c *Client) acquireControl(ctx context.Context, id string) (control Control, acquired bool, err error) {
	control, err = withCurrentVersion(func() (Control, error) {
		w, err := c.awaitAvailable(ctx, id)
		if acquired = w.Control.SessionID == ""; err != nil || !acquired {
			return w.Control, err
		}
		return callFor[Control](ctx, c, http.MethodPost, apiPath("workspaces", id, "control", "acquire"), versioned{Version: w.Control.Version})
	})
	if err != nil {
		return Control{}, false, err
	}
	session := control.SessionID
	err = poll(ctx, func() (_ bool, err error) {
		if control.State == "acquiring" {
			control, err = c.getControl(ctx, id)
		}
		if err == nil && control.SessionID != session {
			err = publicError(&fault.Error{
				Code: fault.NodeNotReady, Message: "the control session of workspace " + id + " ended before its Node confirmed it",
				Remedy: "check that a controller is running; an administrator can force stop the Workspace",
			})
		}
		return control.State == "held", err
	})
	if err != nil && acquired {
		c.abandonControl(ctx, id, session)
	}
	return control, acquired, err
}

// awaitAvailable returns a Workspace once waiting cannot help to get its control.
func (c *Client) awaitAvailable(ctx context.Context, id string) (w Workspace, err error) {
	var o Operation
	err = pollFor(ctx, controlWait, func() (_ bool, err error) {
		if w, err = c.GetWorkspace(ctx, id); err != nil || w.OperationID == "" {
			return w.Control.State != "draining", err
		}
		o, err = c.GetOperation(ctx, w.OperationID)
		automatic := strings.HasSuffix(o.Kind, "_plugin") && (o.State == "queued" || o.State == "running")
		return !automatic && o.State != "succeeded" && o.State != "failed", err
	})
	if err == nil && w.OperationID != "" {
		err = publicError(&fault.Error{Code: fault.OperationInProgress, Message: fmt.Sprintf("workspace %s: operation %s (%s) is %s", id, o.ID, o.Kind, o.State)})
	}
	return w, err
}

func (c *Client) getControl(ctx context.Context, id string) (Control, error) {
	return callFor[Control](ctx, c, http.MethodGet, apiPath("workspaces", id, "control"), nil)
}

// RenewControl extends a session to a minute from now.
func (c *Client) RenewControl(ctx context.Context, workspaceID, sessionID string) (Control, error) {
	return c.changeControl(ctx, workspaceID, sessionID, "renew")
}

// ReleaseControl ends a session.
func (c *Client) ReleaseControl(ctx context.Context, workspaceID, sessionID string) (Control, error) {
	return c.changeControl(ctx, workspaceID, sessionID, "release")
}

func (c *Client) changeControl(ctx context.Context, id, session, action string) (Control, error) {
	return withCurrentVersion(func() (Control, error) {
		control, err := c.getControl(ctx, id)
		if err != nil {
			return control, err
		}
		return callFor[Control](ctx, c, http.MethodPost, apiPath("workspaces", id, "control", action), versioned{control.Version, session})
	})
}

// abandonControl releases a session that is of no more use, even if ctx has ended.
func (c *Client) abandonControl(ctx context.Context, id, session string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTime)
	defer cancel()
	_, _ = c.ReleaseControl(ctx, id, session) // otherwise it expires
}
