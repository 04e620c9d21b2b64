package apicall

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
)

// maxRecorded is how much of a body that cannot seek is kept for another attempt.
const maxRecorded = 4 << 20

var errSuperseded = errors.New("the request was sent again")

// replay gives each attempt of a call the request body from its start. A transport may still be reading
// when its attempt has failed, so the body is locked, and only the latest attempt gets data.
type replay struct {
	length int64 // 0 if unknown

	mu       sync.Mutex
	source   io.Reader
	seeker   io.Seeker // nil if source cannot seek
	start    int64     // the offset of seeker at the first attempt
	recorded []byte    // what was read from a source that cannot seek
	position int       // in recorded
	lost     bool      // source has failed, or more than maxRecorded was read
	attempt  int
}

func newReplay(source io.Reader) *replay {
	r := &replay{}
	switch s := source.(type) {
	case *bytes.Buffer:
		source = bytes.NewReader(s.Next(s.Len()))
		r.length = source.(*bytes.Reader).Size()
	case *bytes.Reader:
		r.length = int64(s.Len())
	case *strings.Reader:
		r.length = int64(s.Len())
	}
	if s, ok := source.(io.Seeker); ok {
		if offset, err := s.Seek(0, io.SeekCurrent); err == nil { // a pipe fails here
			r.seeker, r.start = s, offset
		}
	}
	r.source = source
	return r
}

// rewind prepares the next attempt, and reports whether that is possible. It does not wait for a
// source that cannot seek, whose read may block forever.
func (r *replay) rewind() bool {
	if r.seeker != nil {
		r.mu.Lock()
	} else if !r.mu.TryLock() {
		return false
	}
	defer r.mu.Unlock()
	r.attempt++
	if r.position = 0; r.seeker != nil && !r.lost {
		_, err := r.seeker.Seek(r.start, io.SeekStart)
		return err == nil
	}
	return !r.lost
}

// reader returns the body of the current attempt.
func (r *replay) reader(p *progress) io.Reader { return attemptBody{r, r.attempt, p} }

type attemptBody struct {
	replay   *replay
	attempt  int
	progress *progress
}

func (b attemptBody) Read(p []byte) (n int, err error) {
	r := b.replay
	r.mu.Lock()
	defer r.mu.Unlock()
	b.progress.awaitSource()
	defer func() { b.progress.addSent(n, !r.lost) }()
	switch {
	case b.attempt != r.attempt:
		return 0, errSuperseded
	case r.position < len(r.recorded):
		n = copy(p, r.recorded[r.position:])
		r.position += n
		return n, nil
	}
	n, err = r.source.Read(p)
	switch {
	case err != nil && err != io.EOF, r.seeker == nil && len(r.recorded)+n > maxRecorded: //nolint:errorlint // io.Reader returns io.EOF unwrapped
		r.lost, r.recorded = true, nil
	case r.seeker == nil && !r.lost:
		r.recorded = append(r.recorded, p[:n]...)
		r.position = len(r.recorded)
	}
	return n, err
}
