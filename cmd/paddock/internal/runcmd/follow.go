package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// interrupted is the exit status after Ctrl-C, as in a shell.
const interrupted = cli.ExitStatus(130)

// slowStart is how long a run may be provisioning before the wait is explained.
const slowStart = 30 * time.Second

func addVerboseFlag(c *cobra.Command, verbose *bool) {
	c.Flags().BoolVarP(verbose, "verbose", "v", false, "also show the agent's thoughts and the whole output of its tools")
}

// follower prints the thread of one run as it grows.
type follower struct {
	session
	run        workspaces.Run // the latest known state
	transcript transcript
	// stopIfStalled ends the following when the run's delivery needs a repair.
	stopIfStalled bool
	warned        string             // see warnOfModel
	changes       workspaces.Changes // once the run has settled
}

func (s session) newFollower(run workspaces.Run, label string, verbose bool) *follower {
	return &follower{session: s, run: run, transcript: transcript{screen: s.screen, label: label, verbose: verbose}}
}

// printEntry prints an entry in the selected output format.
func (f *follower) printEntry(e workspaces.Entry) error {
	if f.Output == "table" {
		f.transcript.print(e)
		return f.screen.failure()
	}
	return f.showItem(struct {
		RunID string `json:"runId"`
		workspaces.Entry
	}{f.run.ID, e}, nil)
}

// follow prints the entries after the given one until the run is settled. If visit is not nil, it
// sees each entry after it is printed, and can stop early by returning false.
func (f *follower) follow(ctx context.Context, after int64, visit func(workspaces.Entry) bool) error {
	defer f.transcript.endMessage()
	slow := time.AfterFunc(slowStart, func() {
		f.screen.statusf("%sStill preparing the sandbox; a large repository takes time, and a run also waits for a controller and for capacity on a host\n", f.transcript.label)
	})
	defer slow.Stop()
	for event, err := range f.api.Follow(ctx, f.run.ID, after) {
		if f.run.Phase != "provisioning" || event.Run != nil && event.Run.Phase != "provisioning" {
			slow.Stop()
		}
		switch {
		case err != nil:
			return err
		case event.Entry != nil:
			if err := f.printEntry(*event.Entry); err != nil || visit != nil && !visit(*event.Entry) {
				return err
			}
		default:
			if err := stalled(f.run, *event.Run); err != nil && f.stopIfStalled {
				return err
			}
			f.reportProgress(*event.Run)
			if f.run = *event.Run; finished(f.run) {
				return nil
			}
		}
	}
	return nil
}

// warnOfModel prints the warning of a run unless its code is warned, and returns the code to pass
// next time. So each outage of the model is reported once.
func (s session) warnOfModel(run workspaces.Run, label, warned string) string {
	w := run.Warning
	if w == nil {
		return ""
	}
	if w.Code != warned {
		s.screen.statusf("%sWarning: a model request failed, and may be retried (%s): %s\n", label, w.Code, w.Message)
	}
	return w.Code
}

// reportProgress reports the failures that have no entry: of the model, and of an attempt to deliver.
func (f *follower) reportProgress(now workspaces.Run) {
	f.reportCheck(now)
	f.warnOfDelay(f.run, now)
	f.warned = f.warnOfModel(now, f.transcript.label, f.warned)
	if d := now.Delivery; d.State == "pending" && d.ErrorCode != "" && d.Attempts != f.run.Delivery.Attempts {
		cause := d.ErrorCode
		if now.Error != nil {
			cause = now.Error.Message
		}
		f.screen.statusf("%sSaving the work failed (%s); it will be tried again\n", f.transcript.label, cause)
	}
}

// attach follows new runs to their end, and prints a summary of each. lines, if not nil, supplies
// follow-up messages. It returns the failures of the runs.
func (s session) attach(ctx context.Context, runs []workspaces.Run, verbose bool, lines *lineReader) error {
	followers := make([]*follower, len(runs))
	for i, run := range runs {
		label := ""
		if len(runs) > 1 {
			label = fmt.Sprintf("[%d] ", i+1)
		}
		followers[i] = s.newFollower(run, label, verbose)
		followers[i].stopIfStalled = true
		s.screen.statusf("%sStarted run %s\n", label, run.ID)
	}
	if runs[0].KeepOpen && lines == nil {
		s.screen.statusf("The run stays open until `paddock run end`\n")
	}
	errs := make([]error, len(runs))
	var wg sync.WaitGroup
	for i, f := range followers {
		wg.Go(func() {
			if lines != nil {
				errs[i] = f.converse(ctx, lines)
			} else {
				errs[i] = f.follow(ctx, 0, nil)
			}
		})
	}
	wg.Wait()
	for i, f := range followers {
		if errs[i] == nil {
			f.changes = s.getChanges(ctx, f.run)
			if errs[i] = s.printSummary(f.run, f.changes, f.transcript.label); errs[i] == nil {
				errs[i] = cmp.Or(s.reportPublication(f.run), checkSaved(f.run, f.changes))
			}
		} else if !repairable(f.run) {
			f.explainDetached()
		}
	}
	if ctx.Err() != nil {
		return interrupted
	}
	return s.compareAttempts(followers, errs)
}

// explainDetached says how to get back to a run that the command no longer follows.
func (f *follower) explainDetached() {
	id := f.run.ID
	text := "\n%[1]sDetached; the run continues.\n  Follow it:   paddock run logs -f %[2]s\n  Cancel it:   paddock run cancel %[2]s\n"
	if f.run.KeepOpen {
		text += "  Talk to it:  paddock run send -f %[2]s MESSAGE\n  Finish it:   paddock run end %[2]s\n"
	}
	f.screen.statusf(text, f.transcript.label, id)
}

// converse follows the run, and sends a line whenever the agent has answered all messages. It ends
// the run at the end of the input.
func (f *follower) converse(ctx context.Context, lines *lineReader) error {
	ctx, cancel := context.WithCancelCause(ctx)
	idle := make(chan int64, 1) // the Seq of the latest entry that left no message unanswered
	id := f.run.ID
	var sender sync.WaitGroup
	sender.Go(func() {
		if err := f.sendLines(ctx, id, lines, idle); err != nil {
			cancel(err)
		}
	})
	defer sender.Wait()
	defer cancel(nil)

	// The run's state cannot tell this: a quick turn may begin and end between two reports.
	unanswered := map[string]bool{}
	err := f.follow(ctx, 0, func(e workspaces.Entry) bool {
		switch e.Kind {
		case "message":
			unanswered[e.TurnID] = true
		case "turnEnded":
			if delete(unanswered, e.TurnID); len(unanswered) == 0 {
				select {
				case <-idle:
				default:
				}
				idle <- e.Seq
			}
		}
		return true
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (s session) sendLines(ctx context.Context, runID string, lines *lineReader, idle <-chan int64) error {
	var sent int64 // Seq of the last message sent
	for {
		select {
		case <-ctx.Done():
			return nil
		case seq := <-idle:
			if seq < sent {
				continue
			}
		}
		if sent == 0 && lines.terminal {
			s.screen.statusf("Type a follow-up, or press Ctrl-D to end the run and save its work.\n")
		}
		entry, err := s.sendLine(ctx, runID, lines)
		if errors.Is(err, fault.ExecutionClosed) {
			s.screen.statusf("The run has ended, so the message was not sent\n")
			return nil
		} else if err != nil || entry == nil {
			return err
		}
		sent = entry.Seq
	}
}

// sendLine sends the next line that the server accepts. At the end of the input it ends the run
// and returns no entry.
func (s session) sendLine(ctx context.Context, runID string, lines *lineReader) (*workspaces.Entry, error) {
	for {
		line, err := lines.next(ctx)
		if err != nil {
			return nil, err
		}
		if line == "" {
			_, err := s.api.EndRun(ctx, runID)
			return nil, err
		}
		var entry workspaces.Entry
		if err = cli.RequireUTF8("the message", line); err == nil {
			entry, err = s.api.SendMessage(ctx, runID, line)
		}
		if err == nil || fault.Of(err).Class != fault.ClassInvalid {
			return &entry, err
		}
		s.screen.statusf("The message was not sent: %v\n", err)
	}
}
