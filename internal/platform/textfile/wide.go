package textfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// wideForm is UTF-16 or UTF-32.
type wideForm struct {
	size  int // bytes of a code unit
	order binary.ByteOrder
}

// wideReader converts to UTF-8. It drops a leading byte order mark, and replaces what is invalid.
type wideReader struct {
	wideForm
	in      *bufio.Reader
	started bool
	pending []byte // converted, and not yet returned
}

func (w *wideReader) Read(p []byte) (int, error) {
	for len(w.pending) == 0 || len(w.pending) < len(p) && w.in.Buffered() >= utf8.UTFMax { // the latter cannot fail or wait
		r, err := w.next()
		if err != nil {
			return 0, err
		}
		if w.started || string(r) != BOM {
			w.pending = utf8.AppendRune(w.pending, r)
		}
		w.started = true
	}
	n := copy(p, w.pending)
	w.pending = w.pending[n:]
	return n, nil
}

func (w *wideReader) next() (rune, error) {
	unit, err := w.in.Peek(w.size)
	if err != nil && (len(unit) == 0 || !errors.Is(err, io.EOF)) {
		return 0, err
	}
	r, size := utf8.RuneError, len(unit) // for a truncated unit
	switch {
	case size < w.size:
	case size == 4:
		r = rune(w.order.Uint32(unit))
	default:
		r = rune(w.order.Uint16(unit))
		if !utf16.IsSurrogate(r) {
			break
		}
		if pair, _ := w.in.Peek(4); len(pair) == 4 {
			if r = utf16.DecodeRune(r, rune(w.order.Uint16(pair[2:]))); r != utf8.RuneError {
				size = 4
			}
		}
	}
	_, err = w.in.Discard(size)
	return r, err
}
