package apicall

import (
	"bytes"
	"io"
	"testing"
	"time"
)

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// A server sends no keepalives until it has the whole body, so its silence says nothing while the source is slow.
func TestAnUploadIsAbandonedOnlyIfThatCanHelp(t *testing.T) {
	p := &progress{}
	overdue := func() bool {
		p.at = time.Now().Add(-time.Hour)
		left, _ := p.remaining(time.Second)
		return left <= 0
	}
	slow := readerFunc(func([]byte) (int, error) {
		if overdue() {
			t.Error("the server was blamed while the source was being read")
		}
		return 1, nil
	})
	if _, err := newReplay(slow).reader(p).Read(make([]byte, 1)); err != nil || !overdue() {
		t.Errorf("a silent server was not noticed: %v", err)
	}
	long := io.MultiReader(bytes.NewReader(make([]byte, maxRecorded+1)))
	if _, err := io.Copy(io.Discard, newReplay(long).reader(p)); err != nil || overdue() {
		t.Errorf("a body that cannot be sent again was given up: %v", err)
	}
}
