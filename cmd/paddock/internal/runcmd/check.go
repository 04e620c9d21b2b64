package runcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// checkLines is how much of a failed check's output is shown without --verbose.
const checkLines = 20

// checkFlags are the flags of a run's check.
type checkFlags struct {
	command string
	timeout time.Duration
}

func (k *checkFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(&k.command, "check", "", "shell command to run on the saved work after the agent, such as the tests; if it fails, so does this command")
	c.Flags().DurationVar(&k.timeout, "check-timeout", 0, "stop the check after this time, at most 1h (default 15m)")
}

func (k *checkFlags) apply(a *cli.App, c *cobra.Command, r *workspaces.RunRequest) error {
	switch timed := c.Flags().Changed("check-timeout"); {
	case c.Flags().Changed("check") && strings.TrimSpace(k.command) == "": // an unset shell variable must not skip the check
		return fault.New(fault.InvalidInput, "--check is empty")
	case timed && (k.timeout <= 0 || k.timeout > time.Hour):
		return fault.New(fault.InvalidInput, "--check-timeout %s: must be positive and at most 1h", k.timeout)
	case timed && k.command == "" && r.Resume == "":
		return fault.New(fault.InvalidInput, "--check-timeout needs --check")
	}
	r.Check, r.CheckTimeoutSeconds = k.command, a.Seconds(k.timeout)
	return cli.RequireUTF8("--check", k.command)
}

// checkState returns the state of a run's check in a word or two, or "-" if it has none.
func checkState(r workspaces.Run) string {
	switch {
	case r.CheckResult != nil:
		return strings.ReplaceAll(r.CheckResult.State, "_", " ")
	case r.Check != "":
		return "pending"
	}
	return "-"
}

// describeCheck completes the sentence "The check ...".
func describeCheck(c workspaces.CheckResult) string {
	took := formatElapsed(time.Duration(c.Milliseconds) * time.Millisecond)
	switch c.State {
	case "passed":
		return "passed in " + took
	case "failed":
		return fmt.Sprintf("failed with exit status %d after %s", c.ExitCode, took)
	case "timed_out":
		return "timed out after " + took
	case "not_run":
		return "did not run: " + cli.OneLine(c.Output)
	}
	return "is " + c.State
}

func formatElapsed(d time.Duration) string {
	if d < 10*time.Second {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// printCheck prints the thread's entry with the result of the check.
func (t *transcript) printCheck(e workspaces.Entry) {
	var c workspaces.CheckResult
	_ = json.Unmarshal(e.Record, &c) // the server wrote it
	t.say("check", describeCheck(c))
	if c.Output == "" || c.State == "not_run" || c.State == "passed" && !t.verbose {
		return
	}
	lines := strings.Split(c.Output, "\n")
	if !t.verbose {
		lines = lines[max(0, len(lines)-checkLines):]
		for i := range lines {
			lines[i] = abbreviate(lines[i], toolLineLength)
		}
	}
	t.screen.text(t, t.margin("")+"| ", t.margin("")+"| ", strings.Join(lines, "\n")+"\n")
}

// reportCheck says when the check has started, which has no entry.
func (f *follower) reportCheck(now workspaces.Run) {
	if f.run.CheckResult == nil && checkState(now) == "running" {
		f.transcript.endMessage()
		f.screen.statusf("%sThe work is saved; running the check: %s\n", f.transcript.label, abbreviate(cli.OneLine(now.Check), toolLineLength))
	}
}

func printCheckSummary(w io.Writer, r workspaces.Run) {
	if r.CheckResult != nil {
		cli.Printf(w, "The check %s.\n", describeCheck(*r.CheckResult))
	}
}

func printCheckFields(w io.Writer, r workspaces.Run) {
	cli.Field(w, "Check", cli.OneLine(r.Check))
	if r.CheckTimeoutSeconds > 0 {
		cli.Field(w, "Check timeout", (time.Duration(r.CheckTimeoutSeconds) * time.Second).String())
	}
	if r.CheckResult != nil {
		cli.Field(w, "Check result", strings.TrimPrefix(describeCheck(*r.CheckResult), "is "))
	}
}

// checkFailure returns the coded error of a settled run whose check did not pass, or nil.
func checkFailure(run workspaces.Run) error {
	if run.Check == "" || run.CheckPassed() {
		return nil
	}
	c := cmp.Or(run.CheckResult, &workspaces.CheckResult{State: "not_run", Output: "the server has no result"})
	code := fault.CheckFailed
	if c.State == "not_run" {
		code = fault.CheckNotRun
	}
	return &fault.Error{Code: code, Message: "the check of run " + run.ID + " " + describeCheck(*c), Remedy: strings.ReplaceAll(code.Remedy, "RUN", run.ID)}
}

// compareAttempts prints a table of attempts at the same task, and returns the command's result: with a
// check, one attempt that passes is a success. errs has the failure of each attempt.
func (s session) compareAttempts(attempts []*follower, errs []error) error {
	if len(attempts) == 1 || attempts[0].run.Check == "" {
		return errors.Join(errs...)
	}
	var passed []string
	for _, f := range attempts {
		if f.run.CheckPassed() {
			passed = append(passed, strings.TrimSpace(f.transcript.label)+" "+f.run.ID)
		}
	}
	if s.Output == "table" {
		err := s.showItem(nil, func(w io.Writer) {
			fmt.Fprint(w, "\nATTEMPT\tRUN_ID\tSTATUS\tCHECK\tFILES\tLINES\tTOKENS\tTIME\n")
			for i, f := range attempts {
				r, c := f.run, f.changes
				cli.Printf(w, "%d\t%s\t%s\t%s\t%d\t+%d -%d\t%s\t%s\n", i+1, r.ID, formatStatus(r), checkState(r),
					c.FilesChanged, c.Insertions, c.Deletions, formatTokens(r.Usage), elapsed(r))
			}
			cli.Printf(w, "Passed the check: %s\n", cmp.Or(strings.Join(passed, ", "), "none"))
		})
		if err != nil {
			return err
		}
	}
	if !slices.Contains(errs, nil) {
		return errors.Join(errs...)
	}
	for _, err := range errs {
		if err != nil && !errors.Is(err, fault.CheckFailed) { // the table does not say why
			s.Warnf("%v", err)
		}
	}
	return nil
}

// elapsed returns the time from a run's creation to its end.
func elapsed(r workspaces.Run) string {
	start, startErr := time.Parse(time.RFC3339, r.CreatedAt)
	end, endErr := time.Parse(time.RFC3339, r.EndedAt)
	if startErr != nil || endErr != nil {
		return "-"
	}
	return formatElapsed(end.Sub(start))
}
