package guest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSmallWritesAreJoinedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan string, 100)
		b := batcher{emit: func(from output, data []byte) { sent <- fmt.Sprintf("%t %.4s %d", from.stderr, data, len(data)) }}
		write := func(stderr bool, texts ...string) {
			for _, text := range texts {
				b.add(output{stderr: stderr}, []byte(text))
			}
		}
		mustHaveSent := func(when string, want ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for len(sent) > 0 {
				got = append(got, <-sent)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: sent %q, want %q", when, got, want)
			}
		}
		write(false, "a", "b", "", "c")
		mustHaveSent("at first", "false a 1")
		<-time.After(batchTime)
		mustHaveSent("after the wait", "false bc 2")
		write(false, "d")
		write(true, "e")
		write(false, "f", strings.Repeat("g", chunkSize))
		mustHaveSent("between the streams, and for a large write", "false d 1", "true e 1", "false f 1", fmt.Sprint("false gggg ", chunkSize))
		write(false, "h")
		b.flush()
		mustHaveSent("at the exit", "false h 1")
		<-time.After(batchTime)
		write(true, "i")
		mustHaveSent("after a silence", "true i 1")
	})
}
