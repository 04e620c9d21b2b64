package cubelet_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/tier"
)

// Holes take nothing of the writable layer, but an archive stores them as zeros.
func TestSparseFilesDoNotFillTheHostAtAPause(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	w := newWorld(t).open().hold()
	for _, driver := range containerDrivers {
		id := w.create(requestOn(driver)).GetSandboxId()
		resize := func(mib string) {
			for n := range 8 {
				if got := w.exec(id, "probe", "sparse", "/root/"+strconv.Itoa(n), mib); got.out != "<nil>\n" {
					t.Fatalf("%s: %+v", driver, got)
				}
			}
		}
		resize("16") // four times the layer
		if err := w.pause(id, 2, false); errors.Is(err, fault.PauseFailed) {
			resize("1")
			check(t, w.pause(id, 3, false))
		} else {
			t.Errorf("%s: pause: %v, want %v", driver, err, fault.PauseFailed)
		}
		w.delete(id)
	}
	w.mustBeEmpty()
}
