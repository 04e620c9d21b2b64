package changelog

import (
	"slices"
	"strconv"
	"testing"
)

func TestSince(t *testing.T) {
	var l, other Log
	_, start, complete := l.Since("")
	if complete {
		t.Error("an empty cursor is complete")
	}
	for _, id := range []string{"b", "a", "b"} {
		l.Add(id)
	}
	ids, next, complete := l.Since(start)
	if !complete || !slices.Equal(ids, []string{"a", "b"}) {
		t.Errorf("got %v, complete %v", ids, complete)
	}
	if ids, _, complete := l.Since(next); !complete || len(ids) != 0 {
		t.Errorf("without a change: got %v, complete %v", ids, complete)
	}
	if _, _, complete := other.Since(start); complete {
		t.Error("the cursor of another log is complete")
	}
	for i := range 3 * kept {
		if l.Add(strconv.Itoa(i)); i == 2*kept-1 {
			_, next, _ = l.Since(next)
		}
	}
	if _, _, complete := l.Since(start); complete {
		t.Error("a cursor from before the remembered changes is complete")
	}
	if ids, _, complete := l.Since(next); !complete || len(ids) != kept {
		t.Errorf("got %d changes, complete %v", len(ids), complete)
	}
}
