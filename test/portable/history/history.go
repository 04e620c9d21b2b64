// Package history checks what the users of sandboxes, volumes and snapshots observed while hosts
// failed. Each object is a register with one user, who writes increasing values. It starts at 0.
package history

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Kind says what was observed.
type Kind string

// The kinds of events.
const (
	Wrote     Kind = "wrote"     // a write of Value was acknowledged
	Attempted Kind = "attempted" // a write of Value was sent, and may take effect at any time
	Read      Kind = "read"      // a read returned Value
	Durable   Kind = "durable"   // the API reported the current state as durable
	Exposed   Kind = "exposed"   // its host lost its power or its disk, or was removed
	Consented Kind = "consented" // the API asked for consent to older state, and the user gave it
	Restored  Kind = "restored"  // the database returned to a backup
	Lost      Kind = "lost"      // the API reported it as lost
	Ran       Kind = "ran"       // Host itself reported that it runs generation Value
	Routed    Kind = "routed"    // the master named Host as the holder of generation Value
)

// Event is one observation.
type Event struct {
	Object string
	Kind   Kind
	Value  int64
	Host   string
}

// The violations that Check finds.
var (
	ErrStaleRead   = errors.New("older state was substituted")
	ErrForeignRead = errors.New("a read returned a value from a former holder")
	ErrDurableLost = errors.New("durable state was lost")
	ErrNoCause     = errors.New("state was given up although its host did not fail")
	ErrTwoHolders  = errors.New("two holders")
)

type register struct {
	values  []int64 // the writes that were not given up
	oldest  int64   // that a read may return
	stored  int64   // the latest value that was reported durable, or -1
	exposed bool    // since the last read
	rewound bool    // the next read shows which writes were given up
	holders map[int64]string
	routed  int64
	trace   []string
}

// Check returns the first violation in events, with the history of its object.
func Check(events []Event) error {
	registers := map[string]*register{}
	for _, e := range events {
		r := registers[e.Object]
		if r == nil {
			r = &register{values: []int64{0}, stored: -1, holders: map[int64]string{}}
			registers[e.Object] = r
		}
		r.trace = append(r.trace, strings.TrimSpace(fmt.Sprintf("%s %d %s", e.Kind, e.Value, e.Host)))
		if err := r.apply(e); err != nil {
			return fmt.Errorf("%s: %w: %s", e.Object, err, strings.Join(r.trace, ", "))
		}
	}
	return nil
}

func (r *register) apply(e Event) error {
	switch e.Kind {
	case Wrote:
		r.values, r.oldest = append(r.values, e.Value), e.Value
	case Attempted:
		r.values = append(r.values, e.Value)
	case Read:
		return r.read(e.Value)
	case Durable:
		r.stored = r.oldest
	case Exposed:
		r.exposed = true
	case Restored:
		if r.exposed { // with both the host and the database lost, no record of later writes and generations may remain
			r.holders, r.routed = map[int64]string{}, 0
			r.oldest, r.rewound = max(r.stored, 0), true
		}
	case Consented, Lost:
		if e.Kind == Lost && r.stored >= 0 {
			return ErrDurableLost
		}
		if !r.exposed {
			return ErrNoCause
		}
		r.oldest, r.rewound = max(r.stored, 0), true
	case Ran, Routed:
		if holder, known := r.holders[e.Value]; known && holder != e.Host || e.Kind == Routed && e.Value < r.routed {
			return ErrTwoHolders
		}
		if r.holders[e.Value] = e.Host; e.Kind == Routed {
			r.routed = e.Value
		}
	}
	return nil
}

func (r *register) read(value int64) error {
	switch {
	case !slices.Contains(r.values, value):
		return ErrForeignRead
	case value < r.stored:
		return ErrDurableLost
	case value < r.oldest:
		return ErrStaleRead
	case r.rewound:
		r.values = slices.DeleteFunc(r.values, func(v int64) bool { return v > value })
	}
	r.oldest, r.exposed, r.rewound = value, false, false
	return nil
}
