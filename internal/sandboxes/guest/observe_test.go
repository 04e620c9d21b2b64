package guest

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
)

// Whatever a watcher misses, each byte that it gets must be the one at its offset.
func TestWatchersGetEachByteAtItsOffset(t *testing.T) {
	const lines = 500_000
	var whole strings.Builder
	for i := 1; i <= lines; i++ {
		fmt.Fprintln(&whole, i)
	}
	b := newTestbed(t)
	request := connect.NewRequest(shell(fmt.Sprintf("read go; seq %d; exit 7", lines)))
	request.Header().Set(commandlink.HeaderDetached, "1")
	events, err := b.proc.Start(t.Context(), request)
	check(t, err)
	events.Receive()
	pid := events.Msg().GetEvent().GetStart().GetPid()
	check(t, events.Close())
	p, err := b.g.table.find(byPid(pid), false)
	check(t, err)

	streams := make([]string, 8)
	var watchers sync.WaitGroup
	for i := range streams {
		watchers.Go(func() {
			_, streams[i], _ = b.call("GET", fmt.Sprintf("%s?pid=%d&offset=0", commandlink.PathWatch, pid), nil, nil)
		})
		if i == len(streams)/2 {
			p.in.close() // The other watchers join while it writes.
		}
	}
	watchers.Wait()

	for i, stream := range streams {
		var position commandlink.Watching
		var end commandlink.End
		for frames := strings.NewReader(stream); frames.Len() > 0; {
			kind, payload, err := commandlink.Read(frames, commandlink.MaxFromGuest)
			check(t, err)
			switch kind {
			case commandlink.KindWatching:
				check(t, json.Unmarshal(payload, &position))
			case commandlink.KindEnded:
				check(t, json.Unmarshal(payload, &end))
			default:
				if !strings.HasPrefix(whole.String()[position.Offset:], string(payload)) {
					t.Fatalf("watcher %d got %.30q at offset %d", i, payload, position.Offset)
				}
				position.Offset += int64(len(payload))
			}
		}
		if position.Offset != int64(whole.Len()) || end.Code != 7 {
			t.Errorf("watcher %d ended at offset %d with %+v", i, position.Offset, end)
		}
	}
}
