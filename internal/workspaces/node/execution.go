package node

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// The kinds of entries in an execution's journal file.
const (
	kindInput   = 'I' // the nodelink.Input; always first
	kindCommand = 'C' // the id of an accepted command
	kindRecord  = 'E' // a nodelink.Event with a thread record, as it is sent
	kindWhole   = 'H' // the full history line of the truncated record that follows
	kindFrozen  = 'F' // what a delivery uploads
	kindResult  = 'R' // the nodelink.Event with the result, as it is sent
	kindAck     = 'A' // the highest acknowledged sequence

	kindEarlier  = 'P' // the history line with the conversation before a resumed session
	kindCheckEnv = 'V' // the checkEnvironment of a session
	kindChecking = 'K' // a delivery has started the check
)

// execution is one task of the Node, with its journal file.
type execution struct {
	id    string
	input nodelink.Input
	file  *journal.File

	commands map[string]bool // accepted; guarded by the Node's lock
	agent    *agentSession   // nil unless this process started the execution as a session
	frozen   *frozenDelivery // as the journal had it at start-up

	checkEnv *checkEnvironment // of a session; read once that has ended
	checking bool              // the journal had kindChecking at start-up

	mu sync.Mutex
	p  progress
}

// progress is how far an execution and its event stream are.
type progress struct {
	events, acked uint64
	completed     bool // the last event is the result
}

func (p progress) finished() bool { return p.completed && p.acked == p.events }

func byID(a, b *execution) int { return strings.Compare(a.id, b.id) }

// openExecution opens an execution's journal file, or creates it. It reports whether the file has
// the input; without it the execution never started.
func openExecution(path, id string) (e *execution, started bool, err error) {
	e = &execution{id: id, commands: map[string]bool{}}
	e.file, err = journal.Open(path, func(entry journal.Entry) (err error) {
		switch entry.Kind {
		case kindInput:
			started, err = true, json.Unmarshal(entry.Value, &e.input)
		case kindCommand:
			var command string
			err = json.Unmarshal(entry.Value, &command)
			e.commands[command] = true
		case kindRecord, kindResult:
			e.p.events++
			e.p.completed = entry.Kind == kindResult
		case kindFrozen:
			err = json.Unmarshal(entry.Value, &e.frozen)
		case kindCheckEnv:
			err = json.Unmarshal(entry.Value, &e.checkEnv)
		case kindChecking:
			e.checking = true
		case kindAck:
			err = json.Unmarshal(entry.Value, &e.p.acked)
		}
		return err
	})
	return e, started, err
}

func (e *execution) progress() progress {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.p
}

// appendEvent gives event the next sequence and appends it. A truncated record comes with its
// whole history line.
func (e *execution) appendEvent(event nodelink.Event, whole []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.p.completed {
		return errors.New("the execution has ended")
	}
	event.ExecutionID, event.Sequence = e.id, e.p.events+1
	var entries []journal.Entry
	switch {
	case event.Result != nil:
		entries = []journal.Entry{journal.Encode(kindResult, event)}
	case event.Truncated:
		entries = []journal.Entry{{Kind: kindWhole, Value: whole}, journal.Encode(kindRecord, event)}
	default:
		entries = []journal.Entry{journal.Encode(kindRecord, event)}
	}
	if err := e.file.Append(entries...); err != nil {
		return err
	}
	e.p.events++
	e.p.completed = event.Result != nil
	return nil
}

func (e *execution) acknowledge(through uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if through > e.p.events {
		return failure(fault.InvalidInput, "execution %s has %d events, so event %d cannot be acknowledged", e.id, e.p.events, through)
	}
	if through > e.p.acked {
		e.p.acked = through
		_ = e.file.Append(journal.Encode(kindAck, through)) // without it, a restarted Node only repeats events
	}
	return nil
}

// writeHistory writes a session's history file: its thread records, with none truncated. If the
// session has not ended, upTo is a size that its journal has had.
func (e *execution) writeHistory(w io.Writer, upTo int64) error {
	size, err := e.file.Sync()
	if err != nil {
		return err
	}
	var whole []byte
	for r := e.file.NewReader(); ; {
		entry, err := r.Next(cmp.Or(upTo, size))
		if upTo > 0 && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		switch entry.Kind {
		case kindResult:
			return nil
		case kindEarlier:
			if _, err := w.Write(append(entry.Value, '\n')); err != nil {
				return err
			}
		case kindWhole:
			whole = entry.Value
		case kindRecord:
			var event nodelink.Event
			if err := json.Unmarshal(entry.Value, &event); err != nil {
				return err
			}
			line := whole
			if !event.Truncated {
				line = []byte(event.Record)
			}
			if _, err := w.Write(append(line, '\n')); err != nil {
				return err
			}
		}
	}
}
