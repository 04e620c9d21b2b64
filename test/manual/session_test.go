package manual_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/testkit"
)

// Both interpreters read steps from descriptor 3, each ended by a zero byte. After a step's output, they print
// endOfStep and a status on the same line.
const (
	endOfStep = "@@end of step@@"

	shellLoop = `set -o pipefail
while IFS= read -r -d '' _step <&3; do
	_status=0
	trap '_status=$?' ERR
	eval "$_step"
	trap - ERR
	echo "` + endOfStep + `$_status"
done`

	// Each step comes after the shell's directory and its variables, so that Python runs where the reader is.
	pythonLoop = `import json, os, sys, traceback
names, pending = {"__name__": "__main__"}, b""
while chunk := os.read(3, 1 << 16):
    *steps, pending = (pending + chunk).split(b"\0")
    for step in steps:
        place, code = step.decode().split("\n", 1)
        directory, variables = json.loads(place)
        os.chdir(directory)
        os.environ.update(variables)
        status = 0
        try:
            exec(code, names)
        except BaseException:
            traceback.print_exc()
            status = 1
        print("` + endOfStep + `%d" % status)`
	printPlace = `python3 -c 'import json, os; print(json.dumps([os.getcwd(), dict(os.environ)]))'`
)

// interpreter is a reader's shell or Python, which keeps its state between steps.
type interpreter struct {
	steps  io.Writer
	pipe   *os.File
	output *bufio.Reader
}

func startInterpreter(t *testing.T, dir string, env []string, program string, args ...string) *interpreter {
	stepsIn, stepsOut, err := os.Pipe()
	testkit.Must(t, err)
	outputIn, outputOut, err := os.Pipe()
	testkit.Must(t, err)
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, env
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = outputOut, outputOut, []*os.File{stepsIn}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // with what runs in the background
	testkit.Must(t, cmd.Start())
	testkit.Must(t, stepsIn.Close())
	testkit.Must(t, outputOut.Close())
	t.Cleanup(func() {
		_ = cmd.Wait() // It was killed when the test ended.
		testkit.Must(t, stepsOut.Close())
		testkit.Must(t, outputIn.Close())
	})
	return &interpreter{steps: stepsOut, pipe: outputIn, output: bufio.NewReader(outputIn)}
}

// run returns what a step has printed, and whether all of it succeeded.
func (in *interpreter) run(t *testing.T, step string) (output string, succeeded bool) {
	t.Helper()
	testkit.Must(t, in.pipe.SetReadDeadline(time.Now().Add(10*time.Minute)))
	_, err := fmt.Fprint(in.steps, step, "\x00")
	testkit.Must(t, err)
	var printed strings.Builder
	for {
		line, err := in.output.ReadString('\n')
		text, status, isLast := strings.Cut(line, endOfStep)
		printed.WriteString(text)
		if err != nil {
			t.Fatalf("the step did not finish: %v\n%s\n%s", err, step, &printed)
		}
		if isLast {
			return printed.String(), status == "0\n"
		}
	}
}
