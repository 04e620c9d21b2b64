package controller

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"unicode"

	pb "github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const maxMessage = 4000 // bytes of a failure's text

// failure is an error as shown to users. An empty remedy means the code's default.
type failure struct{ Code, Message, Remedy string }

func describe(err error) failure {
	if e, ok := errors.AsType[*executionError](err); ok {
		return e.failure
	}
	d := fault.Describe(err)
	return failure{Code: d.Code, Message: printable(strings.Replace(err.Error(), ": "+d.Code, "", 1)), Remedy: printable(d.Remedy)}
}

var codeForm = lazyregexp.New(`^[a-z][a-z0-9_]{0,63}$`)

// nodeFailure bounds an error that a Node sent.
func nodeFailure(e *nodelink.Error) failure {
	f := failure{Code: e.Code, Message: printable(e.Message)}
	if !codeForm.MatchString(f.Code) {
		f.Code = fault.NodeFailed.Name
	}
	f.Message = cmp.Or(f.Message, "the Node gave no details")
	return f
}

// printable truncates text and replaces terminal control characters.
func printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if r != '\n' && !unicode.IsGraphic(r) {
			return ' '
		}
		return r
	}, fault.Clip(text, maxMessage))
	return strings.TrimSpace(fault.Clip(text, maxMessage)) // replacing invalid bytes may have grown it
}

// executionError is a clone or a plugin execution that failed as a whole.
type executionError struct{ *outcome }

func (e *executionError) Error() string { return e.failure.Message + ": " + e.failure.Code }

// isPermanent reports whether repeating a step that failed with err would fail in the same way.
func isPermanent(err error) bool {
	if e, ok := errors.AsType[*executionError](err); ok {
		return failedPermanently(e.ExecutionResult)
	}
	switch code := fault.Of(err); code.Class {
	case fault.ClassInvalid, fault.ClassNotFound, fault.ClassForbidden, fault.ClassUnauthenticated:
		return true
	default:
		return isAny(err, fault.GuestOutdated, fault.NodeProtocolError, fault.TemplateNotReady, fault.VolumeLost, fault.VolumeRejected, fault.DriverMissing,
			fault.ProbeFailed, fault.SubmissionConflict)
	}
}

// failedPermanently reports whether r ends a clone or a plugin execution that is not worth repeating.
func failedPermanently(r *pb.ExecutionResult) bool {
	clone, plugins := r.GetCloneFailed(), r.GetPluginsFailed()
	return clone != nil && clone.GetReason() != pb.CloneFailureReason_CLONE_FAILURE_REASON_INTERRUPTED ||
		plugins != nil && plugins.GetReason() != pb.PluginsFailureReason_PLUGINS_FAILURE_REASON_INTERRUPTED
}

// isOutage reports whether err comes from a role that is down or at capacity, or from a paused sandbox. A
// step retries such errors for as long as Cloud allows.
func isOutage(err error) bool {
	code := fault.Of(err)
	return code.Class.Retry && code != fault.NodeFailed || isAny(err, fault.VolumeInUse, fault.SandboxNotReady)
}

// report stores a failure for the users of a Workspace. A permanent one fails its run.
func (t *term) report(ctx context.Context, workspaceID string, f failure, permanent bool) error {
	_, err := t.cloud.ReportFailure(ctx, &supportpb.ReportFailureRequest{
		Epoch: t.epoch, WorkspaceId: workspaceID, Code: f.Code, Message: f.Message, Remedy: f.Remedy, Permanent: permanent,
	})
	return err
}

// reportLost asks Cloud to force stop a Workspace whose sandbox is gone. Cloud ignores the report if it
// requested the termination itself.
func (t *term) reportLost(ctx context.Context, box *pb.SandboxRecord, cause error) error {
	t.log.InfoContext(ctx, "the sandbox of a Workspace is gone", slog.String("workspace", box.GetWorkspaceId()), logs.Err(cause))
	f := describe(cause)
	_, err := t.cloud.ReportFailure(ctx, &supportpb.ReportFailureRequest{
		Epoch: t.epoch, WorkspaceId: box.GetWorkspaceId(), Code: f.Code, Message: f.Message, Remedy: f.Remedy, Permanent: true, LostSandboxId: box.GetId(),
	})
	return err
}
