// Package clitest runs paddock commands in the test's process.
package clitest

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Program builds the top-level command under test.
type Program func(*cli.App) *cobra.Command

// Result is the outcome of a command line.
type Result struct {
	Exit           int
	Stdout, Stderr string
}

// Exec runs a command line on the given streams and returns its exit status.
func (p Program) Exec(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &cli.App{Stdin: stdin, Stdout: stdout, Stderr: stderr}
	return a.Execute(ctx, a.Root(cli.Group{Title: "Commands", Commands: []*cobra.Command{p(a)}}), args)
}

// Run runs a command line with empty input.
func (p Program) Run(t *testing.T, args ...string) Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	exit := p.Exec(t.Context(), args, strings.NewReader(""), &stdout, &stderr)
	return Result{exit, stdout.String(), stderr.String()}
}

// Fails runs a command line, checks that it fails with the fault want, a cause and
// a remedy, and returns the error that it printed.
func (p Program) Fails(t *testing.T, want *fault.Code, args ...string) fault.Detail {
	t.Helper()
	got := p.Run(t, append(args, "-o", "json")...)
	var printed struct{ Error fault.Detail }
	if err := json.Unmarshal([]byte(got.Stderr[max(strings.Index(got.Stderr, "{"), 0):]), &printed); err != nil {
		t.Fatalf("%q: %v: %s%s", args, err, got.Stdout, got.Stderr)
	}
	if printed.Error.Code != want.Name || got.Exit != want.Class.Exit {
		t.Errorf("%q: exit %d, %+v; want %s and exit %d", args, got.Exit, printed.Error, want.Name, want.Class.Exit)
	}
	if printed.Error.Remedy == "" || printed.Error.Cause == "" {
		t.Errorf("%q: no cause or no remedy: %+v", args, printed.Error)
	}
	return printed.Error
}

// Must stops the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
