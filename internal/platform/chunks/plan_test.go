package chunks_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestPlanOfAStream(t *testing.T) {
	f, data := newFixture(t), slices.Concat(random(1, 3<<20+1), make([]byte, 3<<20), random(2, 5000))
	size := int64(len(data))
	if _, err := f.Plan(t.Context(), bytes.NewReader(data[1:]), size); err == nil {
		t.Error("a short stream has a plan")
	}
	plan, err := f.Plan(t.Context(), iotest.HalfReader(bytes.NewReader(data)), size)
	check(t, err)
	changed := slices.Clone(data)
	changed[1<<20]++
	if err := f.PutPlanned(t.Context(), "a", bytes.NewReader(changed), plan); !errors.Is(err, fault.StateConflict) {
		t.Errorf("a file that has changed since its plan: %v", err)
	}
	// The plan has the same chunks as Put finds, so nothing is read again.
	check(t, f.put("b", data))
	check(t, f.PutPlanned(t.Context(), "a", bytes.NewReader(nil), plan))
	f.expect("a", data)
}
