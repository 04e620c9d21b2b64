package textfile

import (
	"errors"
	"io"
	"testing"
)

// terminal returns one entry for each read. An empty entry is Ctrl-D, which does not repeat.
type terminal []string

var errWaits = errors.New("the read would wait for the user")

func (t *terminal) Read(p []byte) (int, error) {
	if len(*t) == 0 {
		panic(errWaits)
	}
	typed := (*t)[0]
	if *t = (*t)[1:]; typed == "" {
		return 0, io.EOF
	}
	return copy(p, typed), nil
}

func TestFirstKeyOnATerminalIsNotHeldBack(t *testing.T) {
	for typed, want := range map[string]error{"": io.EOF, "\n": nil, "y\n": nil} {
		buffer := make([]byte, 8)
		if n, err := NewReader(&terminal{typed}).Read(buffer); string(buffer[:n]) != typed || !errors.Is(err, want) {
			t.Errorf("%q: got %q, %v", typed, buffer[:n], err)
		}
	}
}
