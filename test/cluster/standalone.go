package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"sync"
	"testing"
)

// TB lets programs name what [Standalone] passes to them, without importing package testing.
type TB = testing.TB

// Standalone calls f outside of a test, runs its cleanups, and returns its failures. f must use
// the TB from one goroutine, and only the methods that this package and test/service use.
func Standalone(ctx context.Context, f func(TB)) error {
	tb, finish := NewTB(ctx)
	untilFatal(func() { f(tb) })
	return finish()
}

// NewTB is [Standalone] for a goroutine that Fatal may end, such as that of bench.Try. The caller
// must defer finish, which runs the cleanups and returns the failures.
func NewTB(ctx context.Context) (tb TB, finish func() error) {
	testing.Init()
	ctx, cancel := context.WithCancel(ctx)
	s := &standalone{ctx: ctx, err: flag.CommandLine.Parse(nil)} // testing.Short requires parsed flags
	return s, func() error {
		cancel()
		for len(s.cleanups) > 0 {
			last := s.cleanups[len(s.cleanups)-1]
			s.cleanups = s.cleanups[:len(s.cleanups)-1]
			untilFatal(last)
		}
		return s.err
	}
}

func untilFatal(f func()) {
	var running sync.WaitGroup
	running.Go(f)
	running.Wait()
}

type standalone struct {
	testing.TB
	ctx      context.Context // for the method Context
	cleanups []func()
	err      error
}

func (s *standalone) Helper()                  {}
func (s *standalone) Context() context.Context { return s.ctx }
func (s *standalone) Cleanup(f func())         { s.cleanups = append(s.cleanups, f) }
func (s *standalone) Failed() bool             { return s.err != nil }
func (s *standalone) Log(args ...any)          { fmt.Fprintln(os.Stderr, args...) }
func (s *standalone) Error(args ...any)        { s.Errorf("%s", fmt.Sprint(args...)) }
func (s *standalone) Fatal(args ...any)        { s.Fatalf("%s", fmt.Sprint(args...)) }

func (s *standalone) Logf(format string, args ...any) { s.Log(fmt.Sprintf(format, args...)) }

func (s *standalone) Errorf(format string, args ...any) {
	s.err = errors.Join(s.err, fmt.Errorf(format, args...))
}

func (s *standalone) Fatalf(format string, args ...any) {
	s.Errorf(format, args...)
	runtime.Goexit()
}

func (s *standalone) TempDir() string {
	dir, err := os.MkdirTemp("", "paddock-bench-")
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { s.err = errors.Join(s.err, os.RemoveAll(dir)) })
	return dir
}
