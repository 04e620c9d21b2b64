// Package wsstream carries the streams of the master's API over WebSockets. A text message is a JSON
// object, and a binary message is a channel's number followed by data. Both sides send keepalives, so
// that load balancers keep a quiet stream open.
package wsstream

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Channel says what a message holds.
type Channel byte

// The channels of binary messages, and Text for a text message.
const (
	Input  Channel = 0
	Output Channel = 1
	Stderr Channel = 2
	Text   Channel = 255
)

const (
	// MaxData bounds the data of a binary message.
	MaxData = 64 << 10
	// maxText leaves room for the largest command with each byte escaped.
	maxText = 20 << 20
	// Window is how much of a command's input or output may be unacknowledged.
	Window = 1 << 20

	// tick is the interval of the server's keepalives, from which a client soon notices a frozen master.
	tick = 2 * time.Second
	// clientTicks is the interval of a client's keepalives.
	clientTicks = 5
	keepalive   = "{}"
)

// ErrSilent is the result of Receive after the limit of SetSilenceLimit.
var ErrSilent = errors.New("the other side stopped responding")

// Conn is one stream. One goroutine may receive while others send.
type Conn struct {
	ws       *websocket.Conn
	interval int64 // between keepalives, in ticks

	sent, silent, maxSilent atomic.Int64 // in ticks, which a suspended process does not count
	receiving, timedOut     atomic.Bool
	sendingKeepalive        atomic.Bool

	once sync.Once
	done chan struct{}
}

func newConn(ws *websocket.Conn, interval int64) *Conn {
	ws.SetReadLimit(-1) // Receive has its own, after which it can still send an error
	c := &Conn{ws: ws, interval: interval, done: make(chan struct{})}
	time.AfterFunc(tick, c.onTick)
	return c
}

// Requested reports whether r asks for a WebSocket.
func Requested(r *http.Request) bool { return strings.EqualFold(r.Header.Get("Upgrade"), "websocket") }

// Accept upgrades r. If it fails, it has responded.
func Accept(w http.ResponseWriter, r *http.Request) (*Conn, error) {
	ws, err := websocket.Accept(w, r, nil)
	if err != nil {
		return nil, err
	}
	return newConn(ws, 1), nil
}

func (c *Conn) onTick() {
	select {
	case <-c.done:
		return
	default:
	}
	if limit := c.maxSilent.Load(); c.receiving.Load() && c.silent.Add(1) >= limit && limit > 0 {
		c.timedOut.Store(true)
		c.Abort()
		return
	}
	time.AfterFunc(tick, c.onTick)
	if c.sent.Add(1) >= c.interval && c.sendingKeepalive.CompareAndSwap(false, true) {
		defer c.sendingKeepalive.Store(false)
		if c.write(websocket.MessageText, []byte(keepalive)) != nil && !c.receiving.Load() && c.interval == 1 {
			c.Abort() // a server that is not receiving has no other way to notice; a client may have output left to read
		}
	}
}

// SetSilenceLimit makes Receive fail after it has waited about that long without a keepalive.
func (c *Conn) SetSilenceLimit(limit time.Duration) {
	c.silent.Store(0)
	c.maxSilent.Store(int64(limit / tick))
}

// Done is closed when the connection has been aborted or closed by this side.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Abort closes the connection, and interrupts all calls.
func (c *Conn) Abort() {
	c.once.Do(func() { close(c.done) })
	_ = c.ws.CloseNow() // it may be closed already
}

// Close closes the connection with a handshake, for which it waits a few seconds at most.
func (c *Conn) Close() {
	c.once.Do(func() { close(c.done) })
	_ = c.ws.Close(websocket.StatusNormalClosure, "") // the other side may be gone
}

func (c *Conn) write(kind websocket.MessageType, message []byte) error {
	c.sent.Store(0)
	return c.ws.Write(context.Background(), kind, message)
}

// Send sends v as JSON.
func (c *Conn) Send(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return c.write(websocket.MessageText, text)
}

// buffers are borrowed for one message, so that a quiet stream has none.
var buffers = sync.Pool{New: func() any { return new([1 + MaxData + 1]byte) }}

// SendData sends data in as many messages as it needs.
func (c *Conn) SendData(channel Channel, data []byte) error {
	for len(data) > 0 {
		n := min(len(data), MaxData)
		if err := c.write(websocket.MessageBinary, append([]byte{byte(channel)}, data[:n]...)); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

// Receive returns the next message that is not a keepalive. After fault.InvalidInput, which means a
// malformed message, the connection can still be used.
func (c *Conn) Receive() (Channel, []byte, error) {
	c.receiving.Store(true)
	defer c.receiving.Store(false)
	for {
		c.silent.Store(0)
		kind, r, err := c.ws.Reader(context.Background())
		var message []byte
		if err == nil {
			message, err = readMessage(r, kind)
		}
		switch {
		case err != nil && c.timedOut.Load():
			return 0, nil, ErrSilent
		case err != nil:
			return 0, nil, err
		case kind == websocket.MessageText && string(message) == keepalive:
		case kind == websocket.MessageText:
			return Text, message, nil
		case len(message) == 0 || Channel(message[0]) > Stderr:
			return 0, nil, fault.New(fault.InvalidInput, "a binary message must begin with its channel")
		default:
			return Channel(message[0]), message[1:], nil
		}
	}
}

func readMessage(r io.Reader, kind websocket.MessageType) ([]byte, error) {
	buffer := buffers.Get().(*[1 + MaxData + 1]byte)
	defer buffers.Put(buffer)
	limit := 1 + MaxData
	if kind == websocket.MessageText {
		limit = maxText
	}
	var message []byte
	for n := 0; len(message) <= limit; {
		got, err := r.Read(buffer[n:])
		if n += got; err != nil || n == len(buffer) {
			message, n = append(message, buffer[:n]...), 0
		}
		// The library wraps io.EOF if the connection was cut within the message.
		if err == io.EOF && len(message) <= limit { //nolint:errorlint // see above
			return message, nil
		} else if err != nil && err != io.EOF { //nolint:errorlint // likewise
			return nil, err
		} else if err != nil {
			return nil, tooLong(limit)
		}
	}
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, err
	}
	return nil, tooLong(limit)
}

func tooLong(limit int) error {
	return fault.New(fault.InvalidInput, "a message exceeds %d bytes", limit)
}
