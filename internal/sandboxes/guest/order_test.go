package guest

import (
	"os"
	"strings"
	"testing"
	"time"
)

// The reader starts only after all writes, as when the guest has fallen behind.
func TestPipesAreReadInTheOrderOfTheirWrites(t *testing.T) {
	for first := range 2 {
		for _, closed := range []bool{true, false} {
			var outputs []output
			var writers []*os.File
			for range 2 {
				r, w, err := os.Pipe()
				check(t, err)
				t.Cleanup(func() { _, _ = r.Close(), w.Close() })
				outputs, writers = append(outputs, output{file: r}), append(writers, w)
			}
			order, err := newPipeOrder(outputs)
			check(t, err)
			long := strings.Repeat("x", 2*chunkSize-1)
			for i, text := range []string{long, "marker"} {
				_, err := writers[(first+i)%2].WriteString(text)
				check(t, err)
			}
			if closed {
				check(t, writers[0].Close())
				check(t, writers[1].Close())
			} else { // A child in the background still has the pipes.
				order.setDeadline(time.Now())
			}
			var got strings.Builder
			order.relay(func(_ output, data []byte) { got.Write(data) })
			if got.String() != long+"marker" {
				t.Errorf("first pipe %d, closed %t: the marker is at %d of %d bytes", first, closed, strings.Index(got.String(), "marker"), got.Len())
			}
		}
	}
}
