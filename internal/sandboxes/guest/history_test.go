package guest

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

func TestHistoryIsBounded(t *testing.T) {
	for _, c := range []struct {
		name         string
		keep         bool
		piece, count int
		least, most  int64 // bytes of output, and of memory
	}{
		{"an ordinary command", false, 1000, 1000, 0, 0},
		{"large pieces", true, chunkSize, 100, historySize, historySize + 2*chunkSize},
		{"short lines on both streams", true, 20, 100_000, historySize, maxHistoryCost},
		{"single bytes on both streams", true, 1, 100_000, 1, maxHistoryCost},
	} {
		h, piece := &history{keep: c.keep}, bytes.Repeat([]byte("x"), c.piece)
		for i := range c.count {
			h.add(i%2 == 0, piece, false)
		}
		cost, _ := h.usage()
		if begin, end := h.join(); end != int64(c.piece*c.count) || end-begin < c.least || cost > c.most {
			t.Errorf("%s: the output from %d to %d takes %d bytes", c.name, begin, end, cost)
		}
	}
}

func TestHistoryFreesWhatTheClientHasReceived(t *testing.T) {
	h := &history{awaited: true}
	h.add(false, []byte("received"), false)
	h.add(true, []byte("pending"), false)
	h.delivered(int64(len("received")))
	if c, _ := h.peek(0); string(c.data) != "pending" || !c.stderr {
		t.Errorf("the oldest output is %+v", c)
	}
	h.clientLeft()
	if cost, awaited := h.usage(); cost != 0 || awaited {
		t.Errorf("after the client has left, the output takes %d bytes", cost)
	}
}

// retireFake adds an exited process with that much output and that long an argument.
func retireFake(table *processTable, detached bool, output, argument int) *process {
	p := &process{detached: detached, config: &envdpb.ProcessConfig{Cmd: strings.Repeat("x", argument)}}
	p.history.keep = detached
	if output > 0 {
		p.history.add(false, make([]byte, output), true)
	}
	table.retire(p)
	return p
}

func TestDetachedProcessesAreRetainedWithinLimits(t *testing.T) {
	table := newProcessTable()
	oldest := retireFake(table, true, historySize, 1)
	for range maxExited + 1 {
		retireFake(table, false, 0, 1)
	}
	if cost, _ := oldest.history.usage(); len(table.listWithDetached()) != 1 || cost == 0 || len(table.exited) != maxExited+1 {
		t.Fatalf("after many ordinary commands, %d processes remain, and the detached one has %d bytes", len(table.exited), cost)
	}

	for range maxRetainedBytes / historySize {
		retireFake(table, true, historySize, 1)
	}
	if cost, _ := oldest.history.usage(); table.listWithDetached()[0] != oldest || cost != 0 {
		t.Errorf("with too much output, the oldest should keep only its status, but has %d bytes", cost)
	}

	for range maxDetachedExited {
		retireFake(table, true, 0, 1)
	}
	if list := table.listWithDetached(); len(list) != maxDetachedExited || list[0] == oldest {
		t.Errorf("%d detached processes remain", len(list))
	}

	for range 4 {
		retireFake(table, true, 0, 3<<20)
	}
	if n := len(table.listWithDetached()); n != 2 {
		t.Errorf("%d processes with huge arguments remain", n)
	}

	for _, c := range []struct {
		age  time.Duration
		want int
	}{{2 * exitedRetention, 2}, {2 * detachedRetention, 0}} {
		for i := range table.exited {
			table.exited[i].at = time.Now().Add(-c.age)
		}
		if table.prune(); len(table.exited) != c.want {
			t.Errorf("after %s, %d processes remain", c.age, len(table.exited))
		}
	}
}

// The cubelet checks first whether a directory is empty, so this matters only if a file appears meanwhile.
func TestRemoveOfASingleEntrySparesFiles(t *testing.T) {
	b := newTestbed(t)
	file := filepath.Join(b.home, "dir", "file")
	check(t, os.Mkdir(filepath.Dir(file), 0o755))
	check(t, os.WriteFile(file, nil, 0o644))
	request := connect.NewRequest(&envdpb.RemoveRequest{Path: "dir"})
	request.Header().Set("X-Paddock-Single", "1")
	_, err := b.file.Remove(t.Context(), request)
	wantCode(t, err, connect.CodeFailedPrecondition, "state_conflict")
	_, err = os.Stat(file)
	check(t, err)
}
