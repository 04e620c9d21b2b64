package statestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// RecoverAutosave turns a sandbox that has died into a paused one, if it has an autosave. Its reason has the cause, and the
// time of the files, which is the autosave's if at is zero. After a failure, releasing the sandbox would delete the autosave.
func (b Boxes) RecoverAutosave(ctx context.Context, e *journal.Entry, cause string, at time.Time) error {
	if e.Saved != nil || e.Throwaway || e.Kernel.PID == 0 || !e.EndedAt.IsZero() || e.Kernel.Alive() {
		return nil
	}
	if err := b.salvageResume(*e); err != nil {
		return err
	}
	dir := b.Journal.Path(e.BoxID())
	from, path := savedstate.Autosave(dir), savedstate.Path(dir, e.Generation)
	_, err := os.Stat(from)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := savedstate.Read(path); err == nil && e.Phase == journal.Pausing {
		return nil // RecoverTransition completes that pause, which is newer
	}
	draft := path + savedstate.DraftSuffix
	saved := savedstate.State{Dir: filepath.Base(path), Token: e.AccessToken}
	if err := errors.Join(os.RemoveAll(draft), os.RemoveAll(path), os.Mkdir(draft, 0o700), savedstate.Link(from, filepath.Join(draft, savedstate.NameOf(from)))); err != nil {
		return err
	}
	if err := savedstate.Commit(&saved, draft, path, &saved); err != nil {
		return err
	}
	e.Phase, e.Saved = cmp.Or(e.Phase, journal.Paused), &saved // RecoverTransition fails an interrupted transition
	e.Reason = sandbox.CrashNote(cause, cmp.Or(at, savedstate.LayerTime(from)))
	if err := b.Journal.Put(*e); err != nil {
		return err
	}
	b.Log.WarnContext(ctx, "a sandbox has crashed, and is paused", slog.String("sandbox_id", e.ID), slog.String("reason", e.Reason))
	Note(filepath.Join(dir, "log"), e.Reason)
	return nil
}

// Note appends a line to a sandbox's log, ignoring errors.
func Note(path, text string) {
	if log, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		fmt.Fprintln(log, "paddock:", text)
		_ = log.Close() // the note is best effort
	}
}

// salvageResume covers the end of a resume or rollback, when the journal no longer names the saved
// state but it is still on disk. Its layer becomes the autosave, unless there is one. The memory image
// is not used, because its removal may have begun.
func (b Boxes) salvageResume(e journal.Entry) error {
	if e.Phase != "" || e.Failed != nil {
		return nil // the state on disk belongs to a transition that did not commit
	}
	dir := b.Journal.Path(e.BoxID())
	layer, err := savedstate.NewestLayer(dir)
	if err != nil || layer == "" || !b.AutosavedAt(e.BoxID()).IsZero() {
		return err
	}
	return ignore.NotExist(b.linkAutosave(e.BoxID(), layer))
}

// RecoverTransition resolves a transition that a crash interrupted. If the journal names a saved
// state, the sandbox is paused. Otherwise it continues to run if it is alive.
func (b Boxes) RecoverTransition(e *journal.Entry) {
	cause := fault.New(map[journal.Phase]*fault.Code{journal.Pausing: fault.PauseFailed, journal.Resuming: fault.ResumeFailed, journal.RollingBack: fault.RollbackFailed}[e.Phase], "sandbox %s: the cubelet stopped during the operation", e.ID)
	switch {
	case e.Phase == "" || e.Phase == journal.Paused:
		return
	case e.Saved != nil:
		e.Phase, e.Failed = journal.Paused, journal.NewFailure(e.Generation, cause)
	case e.Phase == journal.Pausing && !e.Kernel.Alive():
		// The machine may have crashed between saving the state and journaling it.
		if saved, err := savedstate.Read(b.Path(e.BoxID(), e.Generation)); err == nil {
			e.Phase, e.Saved = journal.Paused, &saved
			return
		}
		e.Phase = ""
	default:
		e.Phase, e.Failed = "", journal.NewFailure(e.Generation, cause)
	}
}
