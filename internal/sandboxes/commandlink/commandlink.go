// Package commandlink is the protocol between a cubelet and a guest for a command that outlives its
// connection. An HTTP upgrade of Path is followed by frames: a kind, a 32-bit length and a payload.
//
// Without the parameter id, the guest reserves a new command, which a Start frame then runs. With id,
// ticket and offset, the connection replaces the command's previous one. Offsets count the bytes of
// standard output and standard error together.
package commandlink

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// The upgrade request.
const (
	Path     = "/command"
	Protocol = "paddock-command"
)

// HeaderNative marks a cubelet's call of envd's Start. The process then starts like a command of this
// protocol, as the leader of its session.
const HeaderNative = "X-Paddock-Native"

// Kind says what a frame holds.
type Kind byte

// The frames of the cubelet.
const (
	KindStart     Kind = 1 // Start; ignored if the command has started
	KindInput     Kind = 2 // data
	KindEndInput  Kind = 3
	KindOutputAck Kind = 4 // the offset that the client has reached
	KindHangUp    Kind = 5 // the client will not return
	KindNext      Kind = 6 // after KindExit: hang up, and reserve a new command, whose Attached follows
)

// The frames of the guest.
const (
	KindAttached Kind = 16 // Attached; the first, unless that is an error
	KindStarted  Kind = 17 // the process ID
	KindStdout   Kind = 18 // data
	KindStderr   Kind = 19 // data
	KindInputAck Kind = 20 // how many bytes the process has taken
	KindExit     Kind = 21 // Exit
	KindError    Kind = 22 // Error; the last
	KindWatching Kind = 23 // Watching; only for PathWatch
	KindEnded    Kind = 24 // End; the last for PathWatch
)

// The limits of a payload.
const (
	MaxFromGuest   = 64 << 10
	MaxFromCubelet = 24 << 20
)

// Start is a command.
type Start struct {
	Command   []string          `json:"command"`
	Envs      map[string]string `json:"envs,omitempty" max:"10000"`
	Cwd       string            `json:"cwd,omitempty"`
	User      string            `json:"user,omitempty"`
	Stdin     bool              `json:"stdin,omitempty"`
	Columns   uint32            `json:"columns,omitempty"` // 0 without a terminal
	Rows      uint32            `json:"rows,omitempty"`
	TimeoutMS int64             `json:"timeout_ms"`
}

// Attached says where a connection continues.
type Attached struct {
	ID          string `json:"id"`
	Ticket      string `json:"ticket"`
	PID         uint32 `json:"pid"`    // 0 until the command has started
	Offset      int64  `json:"offset"` // above the requested one if output was dropped
	InputOffset int64  `json:"input_offset"`
	Reusable    bool   `json:"reusable,omitempty"` // the guest knows KindNext
}

// Exit is how a command ended.
type Exit struct {
	Code       int32  `json:"code"`
	Status     string `json:"status"`                 // as os/exec formats it
	TimedOutMS int64  `json:"timed_out_ms,omitempty"` // the timeout, if it killed the command
}

// Error is a failure with its fault code.
type Error struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

const headerSize = 5

// ErrTooLong reports a frame above the reader's limit.
var ErrTooLong = errors.New("the frame is too long")

// Write sends a frame with one call of w.
func Write(w io.Writer, kind Kind, payload []byte) error {
	frame := append(make([]byte, 0, headerSize+len(payload)), byte(kind))
	_, err := w.Write(append(binary.BigEndian.AppendUint32(frame, uint32(len(payload))), payload...))
	return err
}

// WriteJSON sends a frame whose payload is a struct or a number.
func WriteJSON(w io.Writer, kind Kind, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return Write(w, kind, payload)
}

// Read returns the next frame.
func Read(r io.Reader, limit uint32) (Kind, []byte, error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if size > limit {
		return 0, nil, fmt.Errorf("%w: %d bytes", ErrTooLong, size)
	}
	payload := make([]byte, size)
	_, err := io.ReadFull(r, payload)
	return Kind(header[0]), payload, err
}
