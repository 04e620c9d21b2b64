package dockerapi

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// The channels of Docker's multiplexed streams.
const (
	channelStdout byte = 1
	channelStderr byte = 2
	channelError  byte = 3 // an error of the server, which ends the stream
)

// output writes a process's output in Docker's format: in frames, or unchanged for a terminal.
type output struct {
	w        io.Writer
	terminal bool
}

func (o output) contentType() string {
	if o.terminal {
		return "application/vnd.docker.raw-stream"
	}
	return "application/vnd.docker.multiplexed-stream"
}

func (o output) write(channel byte, data []byte) error {
	if len(data) == 0 {
		return nil
	}
	if !o.terminal {
		frame := append(make([]byte, 0, 8+len(data)), channel, 0, 0, 0)
		data = append(binary.BigEndian.AppendUint32(frame, uint32(len(data))), data...) //nolint:gosec // a piece of output is small
	}
	_, err := o.w.Write(data)
	return err
}

// fail tells the client why its stream ends early.
func (o output) fail(err error) {
	_, message := describe(err)
	_ = o.write(channelError, []byte(message+"\n")) // the client may have left
}

// hijacked is a connection that has left HTTP, to carry a process's input and output.
type hijacked struct {
	output
	input io.Reader
	conn  net.Conn
}

// hijack takes over a request's connection, and sends the response's header.
func hijack(w http.ResponseWriter, r request, terminal bool) (*hijacked, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	h := &hijacked{output: output{conn, terminal}, input: buffered.Reader, conn: conn}
	header := "HTTP/1.1 200 OK\r\n"
	if r.Header.Get("Upgrade") != "" {
		header = "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n"
	}
	_, _ = io.WriteString(conn, header+"Content-Type: "+h.contentType()+"\r\nApi-Version: "+apiVersion+"\r\n\r\n") // later writes report a failure
	// docker-py reads the header through a buffer and the stream from beneath it, so it would lose output that
	// arrives together with the header.
	if !isDockerCLI(r) {
		awaitRead(conn)
	}
	return h, nil
}

// hungUp reports whether the client has closed its end, which makes even an empty write fail.
func (h *hijacked) hungUp() bool {
	_, err := h.conn.Write(nil)
	return err != nil
}

// awaitHangUp discards the client's input, and returns when the client has closed its end or ctx ends.
func (h *hijacked) awaitHangUp(ctx context.Context) {
	_, _ = io.Copy(io.Discard, h.input) // the client may close only its input, and go on reading
	for !h.hungUp() && backoff.Sleep(ctx, 250*time.Millisecond) == nil {
	}
}

// close ends the stream. Closing a socket with unread input would reset it, and the client would report an error.
func (h *hijacked) close() {
	if half, ok := h.conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		go discardAndClose(h.conn)
		return
	}
	_ = h.conn.Close() // nothing more can be sent
}

func discardAndClose(conn net.Conn) {
	_ = conn.SetReadDeadline(time.Now().Add(drainTimeout)) // it may be closed already
	_, _ = io.Copy(io.Discard, conn)
	_ = conn.Close()
}

func isDockerCLI(r request) bool { return strings.HasPrefix(r.UserAgent(), "Docker-Client/") }

// checkDetachKeys refuses keys that the server would have to watch for. Docker's CLI does that itself.
func checkDetachKeys(r request, keys string) error {
	if keys != "" && !isDockerCLI(r) {
		return refuse("detach keys", "close the connection to detach")
	}
	return nil
}
