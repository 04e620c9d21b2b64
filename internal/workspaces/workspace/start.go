package workspace

import (
	"cmp"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const optionalStartSeconds = 60

// StartOptions are the commands that start a run's services, after its setup and before its agent.
type StartOptions struct {
	Command  string // empty: the repository's script, if it has one and the run has setup
	Optional string // runs first, and only warns if it fails or does not end
}

func (o StartOptions) check() error {
	switch {
	case max(len(o.Command), len(o.Optional)) > maxSetupCommand:
		return &fault.Error{Code: fault.InvalidInput, Message: "the start command is longer than 16 KiB", Remedy: "commit it as .paddock/start.sh"}
	case strings.ContainsRune(o.Command+o.Optional, 0):
		return fault.New(fault.InvalidInput, "the start command contains a NUL byte")
	}
	return nil
}

func (o *StartOptions) inherit(prev StartOptions) {
	o.Command, o.Optional = cmp.Or(o.Command, prev.Command), cmp.Or(o.Optional, prev.Optional)
}

// OptionalStartSeconds returns how long the agent waits for the optional start command. That time is
// a part of the run's timeout.
func (o RunOptions) OptionalStartSeconds() int64 {
	if o.TimeoutSeconds == 0 {
		return optionalStartSeconds
	}
	return min(optionalStartSeconds, (o.TimeoutSeconds+3)/4)
}

// startSkipped is like earlierSkipped.
const startSkipped = `{"type":"update","update":{"sessionUpdate":"paddock_note","content":{"type":"text","text":` +
	`"The agent starts without the repository's start command, because the template was built by an earlier release. Build the template again."}}}`

// SkipStart warns, once, that session e runs without a start command that the user did not insist on.
func (a *Aggregate) SkipStart(e *Execution) error {
	if err := a.CheckPendingSession(e); err != nil || a.Run.StartSkipped {
		return err
	}
	a.Run.StartSkipped = true
	a.appendEntry(Entry{Source: FromSystem, Kind: "update", Record: []byte(startSkipped)})
	return nil
}
