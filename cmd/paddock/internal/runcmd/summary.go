package runcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const summaryFiles = 20

// summarize prints the outcome of a settled run, what it changed, and how to fetch that. In the
// structured formats it prints only warnings.
func (s session) summarize(ctx context.Context, run workspaces.Run, label string) error {
	return s.printSummary(run, s.getChanges(ctx, run), label)
}

func (s session) printSummary(run workspaces.Run, changes workspaces.Changes, label string) error {
	if run.SetupStatus == "unavailable" {
		s.Warnf("run %s: its template was built by an earlier release, so it runs no setup, and saves and restores only the checked-out branch; build the template again", run.ID)
	}
	if s.Output != "table" {
		return nil
	}
	revision := run.Delivery.Revision
	return s.showItem(nil, func(w io.Writer) {
		cli.Printf(w, "\n%sRun %s %s", label, run.ID, run.Status)
		if run.Usage.Requests > 0 {
			cli.Printf(w, " (%s)", formatUsage(run.Usage))
		}
		switch {
		case revision == nil || revision.Bundle == nil && (changes.Warning != "" || revision.AutosavedAt != ""):
			fmt.Fprintln(w, "; no work was saved.")
		case revision.Bundle == nil:
			fmt.Fprintln(w, "; it changed nothing.")
		default:
			if revision.AutosavedAt != "" {
				cli.Printf(w, "; its work as of %s is saved", revision.AutosavedAt)
			} else if !run.Succeeded() {
				fmt.Fprint(w, "; its work so far is saved")
			}
			fmt.Fprintln(w, ".")
			printChanges(w, changes)
			printOtherRefs(w, changes)
			cli.Printf(w, "Review:  paddock run diff %[1]s\nFetch:   paddock run fetch %[1]s --branch %[2]s\n", run.ID, defaultBranch(run))
		}
		printCheckSummary(w, run)
		printPullRequest(w, run)
		printBlocked(w, run)
	})
}

// getChanges returns the summary of a run's changes, and warns if some work could not be saved.
func (s session) getChanges(ctx context.Context, run workspaces.Run) workspaces.Changes {
	changes, err := s.api.GetChanges(ctx, run)
	if err != nil {
		s.Warnf("run %s: no summary of the changes: %v", run.ID, err)
	}
	for _, warning := range changeWarnings(changes) {
		s.Warnf("run %s: %s", run.ID, warning)
	}
	s.warnOfAutosave(run)
	return changes
}

// checkSaved is an error if the Revision lacks some of the agent's files. getChanges has named them.
func checkSaved(run workspaces.Run, c workspaces.Changes) error {
	if c.Incomplete {
		return fault.New(fault.DeliveryFailed, "run %s: only a part of its work was saved", run.ID)
	}
	return nil
}

func (s session) warnOfAutosave(run workspaces.Run) {
	if v := run.Delivery.Revision; v != nil && v.AutosavedAt != "" {
		s.Warnf("run %s: its Revision is an autosave with the work as of %s; any later work was lost", run.ID, v.AutosavedAt)
	}
}

func changeWarnings(c workspaces.Changes) (warnings []string) {
	if c.Warning != "" {
		warnings = append(warnings, c.Warning)
	}
	if c.Unfinished != "" {
		warnings = append(warnings, fmt.Sprintf("The agent left `git %.20s` unfinished, so the branch may be incomplete or have conflict markers. --resume continues from there.", c.Unfinished))
	}
	return warnings
}

func printOtherRefs(w io.Writer, c workspaces.Changes) {
	shown := c.OtherRefs[:min(len(c.OtherRefs), summaryFiles)]
	if len(shown) == 0 {
		return
	}
	fmt.Fprintln(w, "Also saved, outside the branch:")
	for _, name := range shown {
		cli.Printf(w, "  %s\n", abbreviate(name, toolLineLength))
	}
	if more := c.OtherRefCount - len(shown); more > 0 {
		cli.Printf(w, "  ... and %d more\n", more)
	}
}

func printChanges(w io.Writer, c workspaces.Changes) {
	if c.FilesChanged == 0 {
		return
	}
	shown := c.Files[:min(len(c.Files), summaryFiles)]
	for _, f := range shown {
		if path := abbreviate(f.Path, toolLineLength); f.Binary {
			cli.Printf(w, "  %s\tbinary\n", path)
		} else {
			cli.Printf(w, "  %s\t+%d -%d\n", path, f.Insertions, f.Deletions)
		}
	}
	if more := c.FilesChanged - len(shown); more > 0 {
		cli.Printf(w, "  ... and %d more\n", more)
	}
	cli.Printf(w, "  %s changed, %s(+), %s(-)\n", count(c.FilesChanged, "file"), count(c.Insertions, "insertion"), count(c.Deletions, "deletion"))
}

func formatUsage(u workspaces.RunUsage) string {
	text := fmt.Sprintf("%d input and %d output tokens in %s", u.InputTokens, u.OutputTokens, count(u.Requests, "model request"))
	if u.EstimatedTokens > 0 {
		text += fmt.Sprintf("; %d of the tokens are estimated", u.EstimatedTokens)
	}
	return text
}

// formatTokens returns a run's total for a table, with a tilde if it includes estimates.
func formatTokens(u workspaces.RunUsage) string {
	total := fmt.Sprint(u.InputTokens + u.OutputTokens)
	if u.EstimatedTokens > 0 {
		return "~" + total
	}
	return total
}

func count[N int | int64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// failure returns the coded error of a settled run, or nil if it succeeded.
func failure(run workspaces.Run) error {
	if run.Succeeded() {
		return checkFailure(run)
	}
	e := &fault.Error{Code: fault.StateConflict, Message: "run " + run.ID + " ended before it had any work to save", Remedy: "start a new run"}
	switch {
	case run.Error != nil:
		code, cause := explanation(run.Error)
		e.Code, e.Message, e.Remedy = code, "run "+run.ID+" failed: "+cause, run.Error.Remedy
	case run.Status == "cancelled":
		e.Code, e.Message = fault.Cancelled, "run "+run.ID+" was cancelled"
	case run.Status == "failed":
		e.Code, e.Message = codeNamed(cmp.Or(run.ErrorCode, run.EndReason)), "run "+run.ID+" failed"
	}
	if r := run.Delivery.Revision; r != nil && r.Bundle != nil {
		saved := "`paddock run fetch " + run.ID + "` gets the work that it saved"
		if !strings.Contains(e.Remedy, "--resume") {
			saved += ", and --resume continues from it"
		}
		if run.Error != nil && e.Remedy != "" {
			saved = e.Remedy + "; " + saved
		}
		e.Remedy = saved
	}
	if run.Error == nil && run.Status == "cancelled" { // the code's own cause describes a request
		d := fault.Describe(e)
		d.Cause = "the run was cancelled before it finished"
		return fault.Parse(d, 0)
	}
	return e
}

// explanation returns the code of e, and its message without that code.
func explanation(e *workspaces.RunError) (*fault.Code, string) {
	return codeNamed(e.Code), strings.TrimSuffix(e.Message, ": "+e.Code)
}

func codeNamed(name string) *fault.Code { return fault.Of(fault.FromName(name, 0, "")) }
