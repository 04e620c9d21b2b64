package guest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/test/testkit"
)

// link is a cubelet's connection to a command.
type link struct {
	io.ReadWriteCloser
	commandlink.Attached
	t       *testing.T
	failure commandlink.Error
}

func (b *testbed) attach(id, ticket string, offset int64) *link {
	b.t.Helper()
	query := url.Values{"id": {id}, "ticket": {ticket}, "offset": {strconv.FormatInt(offset, 10)}}
	r, err := http.NewRequestWithContext(b.t.Context(), http.MethodGet, b.url+commandlink.Path+"?"+query.Encode(), nil)
	check(b.t, err)
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {commandlink.Protocol}}
	resp, err := http.DefaultClient.Do(r) //nolint:bodyclose // the cleanup closes it
	check(b.t, err)
	l := &link{ReadWriteCloser: resp.Body.(io.ReadWriteCloser), t: b.t}
	b.t.Cleanup(func() { _ = l.Close() })
	if kind, payload := l.next(); kind == commandlink.KindError {
		check(b.t, json.Unmarshal(payload, &l.failure))
	} else {
		check(b.t, json.Unmarshal(payload, &l.Attached))
	}
	return l
}

func (l *link) next() (commandlink.Kind, []byte) {
	l.t.Helper()
	kind, payload, err := commandlink.Read(l, commandlink.MaxFromGuest)
	check(l.t, err)
	return kind, payload
}

func (l *link) run(script string, stdin bool) {
	l.t.Helper()
	check(l.t, commandlink.WriteJSON(l, commandlink.KindStart, commandlink.Start{Command: []string{"sh", "-c", script}, Stdin: stdin, TimeoutMS: 600_000}))
}

// finish acknowledges the output up to the exit, and returns the final offset.
func (l *link) finish() (offset int64, exit commandlink.Exit) {
	l.t.Helper()
	for offset = l.Offset; ; {
		switch kind, payload := l.next(); kind {
		case commandlink.KindStdout:
			offset += int64(len(payload))
			check(l.t, commandlink.WriteJSON(l, commandlink.KindOutputAck, offset))
		case commandlink.KindExit:
			check(l.t, json.Unmarshal(payload, &exit))
			return offset, exit
		}
	}
}

func (b *testbed) awaitCommand(id, what string, cond func(*command) bool) {
	b.t.Helper()
	c, err := b.g.commands.find(id)
	check(b.t, err)
	testkit.Eventually(b.t, what, func() (ok bool) { c.update(func() { ok = cond(c) }); return ok })
}

func TestOutputWaitsForItsClient(t *testing.T) {
	b := newTestbed(t)
	first := b.attach("", "", 0)
	first.run("echo >>runs; head -c 5000000 /dev/zero; exit 7", false)
	first.next()
	check(t, first.Close())
	b.awaitCommand(first.ID, "the buffer is full", func(c *command) bool { return c.output.cost(0) >= commandWindow })
	second := b.attach(first.ID, first.Ticket, 10)
	second.run("echo >>runs", false)
	if end, exit := second.finish(); second.Offset != 10 || end != 5000000 || exit.Code != 7 {
		t.Errorf("from %d to %d: %+v", second.Offset, end, exit)
	}
	if runs, err := os.ReadFile(filepath.Join(b.home, "runs")); len(runs) != 1 {
		t.Errorf("it ran %d times: %v", len(runs), err)
	}
}

func TestOutputIsDroppedAfterTheGracePeriod(t *testing.T) {
	b := newTestbed(t)
	b.g.commands.grace = time.Millisecond
	first := b.attach("", "", 0)
	first.run("head -c 5000000 /dev/zero; until [ -e stop ]; do sleep 0.05; done", false)
	first.next()
	check(t, first.Close())
	b.awaitCommand(first.ID, "all output is written", func(c *command) bool { return c.output.end == 5000000 })
	second := b.attach(first.ID, first.Ticket, 0)
	check(t, os.WriteFile(filepath.Join(b.home, "stop"), nil, 0o644))
	if end, _ := second.finish(); second.Offset < 5000000-commandWindow-chunkSize || end != 5000000 {
		t.Errorf("from %d to %d", second.Offset, end)
	}
}

func TestInputEndsAfterTheGracePeriod(t *testing.T) {
	b := newTestbed(t)
	b.g.commands.grace = time.Millisecond
	l := b.attach("", "", 0)
	l.run("cat; touch ended", true)
	l.next()
	check(t, l.Close())
	testkit.Eventually(t, "the input ends", func() bool { _, err := os.Stat(filepath.Join(b.home, "ended")); return err == nil })
	if late := b.attach(l.ID, l.Ticket, 0); late.failure.Code != "command_lost" {
		t.Errorf("a late client: %+v", late)
	}
}

// A sandbox that resumes from an outdated copy has an earlier state of the command.
func TestAClientFromTheFutureIsRefused(t *testing.T) {
	b := newTestbed(t)
	l := b.attach("", "", 0)
	for _, ahead := range []*link{b.attach(l.ID, ticket{1, 2}.String(), 0), b.attach(l.ID, l.Ticket, 1)} {
		if ahead.failure.Code != "command_lost" {
			t.Errorf("got %+v", ahead)
		}
	}
}

func TestAConnectionServesSuccessiveCommands(t *testing.T) {
	b := newTestbed(t)
	l := b.attach("", "", 0)
	for code := range 3 {
		previous := l.ID
		l.run("echo text; exit "+strconv.Itoa(code), false)
		if end, exit := l.finish(); end != 5 || int(exit.Code) != code || !l.Reusable {
			t.Fatalf("command %d: %d bytes, %+v, %+v", code, end, exit, l.Attached)
		}
		check(t, commandlink.Write(l, commandlink.KindNext, nil))
		_, payload := l.next()
		check(t, json.Unmarshal(payload, &l.Attached))
		if late := b.attach(previous, "", 0); l.ID == previous || l.PID != 0 || late.failure.Code != "command_lost" {
			t.Fatalf("after %s: %+v, and a late client got %+v", previous, l.Attached, late.failure)
		}
	}
	check(t, commandlink.Write(l, commandlink.KindNext, nil))
	if kind, _ := l.next(); kind != commandlink.KindError {
		t.Errorf("going on before the exit gave a frame of kind %d", kind)
	}
}
