package certs

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// Reloader holds a value that is parsed from files, and again when their content changes. While they
// are unusable, as in the middle of a rotation, the last good value stays.
type Reloader[T any] struct {
	Paths    []string
	Parse    func(contents [][]byte) (T, error)
	Interval time.Duration    // minimum time between two reads
	Now      func() time.Time // nil: time.Now
	OnError  func(error)      // optional; called when reloads begin to fail

	mu      sync.Mutex
	value   T
	content [][]byte // of value; nil before the first success
	readAt  time.Time
	failing bool
}

// Get returns the current value. It fails only if the files were never usable.
func (r *Reloader[T]) Get() (T, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now
	if r.Now != nil {
		now = r.Now
	}
	if r.content != nil && now().Sub(r.readAt).Abs() < r.Interval {
		return r.value, nil
	}
	r.readAt = now()
	err := r.load()
	if r.content == nil {
		return r.value, err
	}
	if err != nil && !r.failing && r.OnError != nil {
		r.OnError(err)
	}
	r.failing = err != nil
	return r.value, nil
}

func (r *Reloader[T]) load() (err error) {
	content := make([][]byte, len(r.Paths))
	for i, path := range r.Paths {
		if content[i], err = textfile.ReadPEM(path); err != nil {
			return err
		}
	}
	if slices.EqualFunc(content, r.content, bytes.Equal) {
		return nil
	}
	value, err := r.Parse(content)
	if err != nil {
		return fmt.Errorf("%s: %w", strings.Join(r.Paths, " with "), err)
	}
	r.value, r.content = value, content
	return nil
}

// Expire makes the next Get read the files.
func (r *Reloader[T]) Expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readAt = time.Time{}
}

// ParsePair parses the PEM files of a certificate and its key.
func ParsePair(files [][]byte) (*tls.Certificate, error) {
	pair, err := tls.X509KeyPair(files[0], files[1])
	return &pair, err
}
