package sandboxcmd

import (
	"bytes"
	"io"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// noticeDelay keeps an ordinary failover quiet.
const noticeDelay = 3 * time.Second

// reconnectNotice tells the user about a reconnect that takes long.
type reconnectNotice struct {
	stderr io.Writer
	raw    bool // the terminal needs carriage returns

	mu        sync.Mutex
	timer     *time.Timer // nil while connected
	shown     bool
	announced bool // see announce
}

func (n *reconnectNotice) begin(cause error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.timer != nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(noticeDelay, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.timer == timer {
			n.shown = true
			n.print("Reconnecting; press Ctrl-C to give up: " + cause.Error())
		}
	})
	n.timer = timer
}

func (n *reconnectNotice) end(connected bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.shown && connected {
		n.print("Reconnected.")
	}
	n.timer, n.shown, n.announced = nil, false, false
}

// announce shows a wait before the command's start, which Ctrl-C can end like a reconnect.
func (n *reconnectNotice) announce(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.announced = true
	n.print(line)
}

func (n *reconnectNotice) print(line string) {
	if n.raw {
		cli.Printf(n.stderr, "\r\n%s\r\n", line)
	} else {
		cli.Printf(n.stderr, "%s\n", line)
	}
}

// watchKeys calls giveUp if Ctrl-C is typed while the notice is shown. In raw mode that key is only input.
func (n *reconnectNotice) watchKeys(keys io.Reader, giveUp func()) io.Reader {
	return io.TeeReader(keys, keyWatcher{n, giveUp})
}

type keyWatcher struct {
	notice *reconnectNotice
	giveUp func()
}

func (w keyWatcher) Write(keys []byte) (int, error) {
	const ctrlC = 3
	w.notice.mu.Lock()
	defer w.notice.mu.Unlock()
	if (w.notice.shown || w.notice.announced) && bytes.IndexByte(keys, ctrlC) >= 0 {
		w.giveUp()
	}
	return len(keys), nil
}
