package backup

import (
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestChoiceOfASandboxThatChangesDuringTheCapture(t *testing.T) {
	version := func(generation int64, phase journal.Phase, from source, saved int64) *box {
		b := &box{source: from, state: savedstate.State{Dir: savedstate.Path("", saved)}}
		b.ID, b.IdlePause, b.Generation, b.Phase = "a", time.Second, generation, phase
		if from == current {
			b.Saved = &b.state
		}
		return b
	}
	asleep, awake, asleepAgain := version(2, journal.Paused, current, 2), version(3, "", lastPause, 2), version(4, journal.Paused, current, 4)
	rollingBack, rolledBack := version(4, journal.RollingBack, lastPause, 2), version(4, "", lastPause, 4)
	later, resized, fresh := version(6, journal.Paused, current, 6), version(3, "", lastPause, 2), version(1, "", noState, 0)
	resized.Resources.MemBytes = 1
	for name, c := range map[string]struct {
		state      sandbox.State // of the row, if there is one
		generation sandbox.Generation
		scans      []*box
		want       *box
		missed     bool
	}{
		"woken afterwards":        {sandbox.Paused, 2, []*box{asleep, awake, asleepAgain}, asleep, false},
		"paused before":           {sandbox.Paused, 4, []*box{awake, asleepAgain, later}, asleepAgain, false},
		"a pause that was missed": {sandbox.Paused, 4, []*box{awake, later}, awake, true},
		"a refused resume":        {sandbox.Paused, 3, []*box{asleep, asleep}, asleep, false},
		"rolled back before":      {sandbox.Running, 4, []*box{rollingBack, rolledBack}, rolledBack, false},
		"rolled back afterwards":  {sandbox.Running, 3, []*box{awake, rolledBack}, awake, false},
		"a missed rollback":       {sandbox.Running, 4, []*box{rollingBack, later}, rollingBack, true},
		"resized afterwards":      {sandbox.Running, 3, []*box{awake, resized}, awake, false},
		"left afterwards":         {sandbox.Paused, 2, []*box{asleep, nil}, asleep, false},
		"left before":             {"", 0, []*box{asleep, nil}, nil, false},
		"arrived before":          {sandbox.Paused, 3, []*box{nil, asleep}, asleep, false},
		"arrived afterwards":      {"", 0, []*box{nil, asleep}, nil, false},
		"came and went":           {sandbox.Paused, 2, []*box{nil, nil}, nil, true},
		"being created":           {sandbox.Starting, 1, []*box{nil, fresh}, nil, false},
		"created before":          {sandbox.Running, 1, []*box{nil, fresh}, nil, true},
		"quarantined":             {"", 0, []*box{asleep, asleep}, asleep, false},
	} {
		m := moment{inUse: &inUse{began: time.Now()}, rows: rows{read: true}}
		if c.state != "" {
			m.rows.sandboxes = map[string]sandbox.Sandbox{"a": {ID: "a", State: c.state, Lifecycle: sandbox.Lifecycle{Generation: c.generation}}}
		}
		for i, b := range c.scans {
			if m.scans = append(m.scans, scan{}); b != nil {
				m.scans[i].boxes = map[string]*box{"a": b}
			}
		}
		m.chooseSandboxes()
		if got := append(m.boxes, nil)[0]; got != c.want || m.missed != c.missed || len(m.gaps) > 0 != c.missed {
			t.Errorf("%s: chose %+v, with the gaps %q", name, got, m.gaps)
		}
	}
}
