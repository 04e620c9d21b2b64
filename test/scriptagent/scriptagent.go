// Package scriptagent builds a small static ACP agent whose prompt is its script.
//
// Each line of a prompt is a step. A line that is not a step is answered with "echo: LINE".
// The earlier conversation of a resumed run is not a part of the script.
//
//	say TEXT         send a message
//	update JSON      send this ACP session update
//	write PATH TEXT  write TEXT and a newline to a file, as a tool call
//	run COMMAND      run a shell command as a tool call, and send its output as a message
//	commit MESSAGE   commit all changes
//	model TEXT       send TEXT to the model and repeat its answer; an error fails the turn
//	mcp              say "mcp NAME: " and the URL of each MCP server, or the output of its command
//	emit N           send the messages "record 1" to "record N"
//	stamp N [MS]     send N messages "stamp UNIX-NANOSECONDS", MS milliseconds apart (default 20)
//	log PATH         append the whole prompt to a file, as one line of JSON
//	await PATH       wait until a file exists
//	ask              ask for a permission and say "permission OPTION"
//	hang             wait until the turn is canceled
//	stall            wait forever, ignoring a cancel and the end of stdin
//	fail MESSAGE     answer the prompt with an error
//	stop REASON      end the turn with that stop reason
//	crash            write "scripted crash" to stderr and exit with status 3
//	flood            send large messages forever
//	longline         write a line that never ends
//	garbage          write a line that is not JSON
//
// Every message ends with a newline. The flag -log PATH logs every prompt, and -mute makes the
// agent answer nothing.
package scriptagent

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
)

// Command is the agent's name in its directory.
const Command = "scriptagent"

// Build compiles the agent and returns a directory that contains only it. All tests share the
// directory, and must not change it.
func Build(tb testing.TB) (dir string) {
	tb.Helper()
	return filepath.Dir(runtimetest.Build(tb, "test/scriptagent/cmd/scriptagent"))
}

// BuildIn compiles the agent into dir. The working directory must be inside this module.
func BuildIn(dir string) error {
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w", "-o", filepath.Join(dir, Command),
		"github.com/paddock-dev/paddock/test/scriptagent/cmd/scriptagent")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the script agent: %w: %s", err, out)
	}
	return nil
}
