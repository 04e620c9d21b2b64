package workspace

import (
	"fmt"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxEarlierTask  = 16 << 10
	maxEarlierCheck = 3 << 10
)

// Earlier is what a resumed run needs to give its agent the earlier conversation. A run drops it when it settles.
type Earlier struct {
	HistoryKey string // of the resumed run; the object is retained even if that run is deleted
	Task       string // its prompt, if its history may lack that
	Outcome    string // how it ended, as far as its history does not say
}

// NewEarlier describes the run prior, which has a Revision, to the run that resumes it.
func NewEarlier(prior *Run, prompt []string) Earlier {
	e := Earlier{HistoryKey: prior.Delivery.Revision.History.Key}
	if prior.Thread.StopReason == "" { // it may have ended before the agent started
		e.Task = truncate(strings.Join(prompt, "\n"), maxEarlierTask)
	}
	var notes []string
	if f := prior.Explanation(); f != nil {
		notes = append(notes, "The run failed: "+f.Message)
	} else if prior.Status() == StatusCancelled {
		notes = append(notes, "The run was cancelled.")
	}
	check, command := prior.CheckResult, truncate(prior.Options.CheckOptions.Command, MaxID)
	switch output := fault.ClipEnd(check.Output, maxEarlierCheck); check.State {
	case CheckPassed:
		notes = append(notes, fmt.Sprintf("The check `%s` passed.", command))
	case CheckFailed:
		notes = append(notes, fmt.Sprintf("The check `%s` failed with exit status %d. Its output ends:\n%s", command, check.ExitCode, output))
	case CheckTimedOut:
		notes = append(notes, fmt.Sprintf("The check `%s` timed out. Its output ends:\n%s", command, output))
	default: // it has no result
	}
	e.Outcome = strings.Join(notes, "\n")
	return e
}

// earlierSkipped is a warning in the format of a Node's own, which every client shows.
const earlierSkipped = `{"type":"update","update":{"sessionUpdate":"paddock_note","content":{"type":"text","text":` +
	`"The agent starts without the earlier conversation, because the template was built by an earlier release. Build the template again."}}}`

// SkipEarlier warns, once, that the Node of session e is too old to give its agent the earlier conversation.
func (a *Aggregate) SkipEarlier(e *Execution) error {
	if err := a.CheckPendingSession(e); err != nil || a.Run.Earlier == (Earlier{}) {
		return err
	}
	a.Run.Earlier = Earlier{}
	a.appendEntry(Entry{Source: FromSystem, Kind: "update", Record: []byte(earlierSkipped)})
	return nil
}
