// Package changelog remembers which objects have changed lately, for readers that poll with a cursor.
package changelog

import (
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/id"
)

// kept is the least number of changes that a Log remembers.
const kept = 4096

// Log is a list of the latest changes. Its zero value is empty. It is not safe for concurrent use.
type Log struct {
	name    string // tells its cursors from those of another Log, or of an earlier process
	dropped int
	ids     []string
}

// Add records a change of an object.
func (l *Log) Add(id string) {
	if len(l.ids) == 2*kept {
		l.ids, l.dropped = slices.Clone(l.ids[kept:]), l.dropped+kept
	}
	l.ids = append(l.ids, id)
}

// Since returns the objects that have changed after a cursor, and the next cursor. complete is false if the cursor is
// empty, foreign or too old, so that any object may have changed.
func (l *Log) Since(cursor string) (ids []string, next string, complete bool) {
	if l.name == "" {
		l.name = id.New("") + "."
	}
	end := l.dropped + len(l.ids)
	next = l.name + strconv.Itoa(end)
	number, own := strings.CutPrefix(cursor, l.name)
	from, err := strconv.Atoi(number)
	if !own || err != nil || from < l.dropped || from > end {
		return nil, next, false
	}
	return slices.Compact(slices.Sorted(slices.Values(l.ids[from-l.dropped:]))), next, true
}
