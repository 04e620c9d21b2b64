package upgrade

import (
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/test/service"
)

// pythonProgram is a user's program, with the commit of the release for whose Python SDK it was written.
type pythonProgram struct{ file, sdkCommit string }

var pythonPrograms = map[string]pythonProgram{
	"0.5.0": {"testdata/sdk_0_5.py", "a419365f"},
	"0.6.0": {"testdata/sdk_0_6.py", "a443c8be"},
}

// addPythonProgram runs the first half of a program with the SDK of its release. Its check runs the second half
// with the same SDK, as a user does who upgrades only the server.
func addPythonProgram(in *installation, program pythonProgram) func() {
	dir := in.t.TempDir()
	run := func(cmd *exec.Cmd) string {
		in.t.Helper()
		out, err := cmd.CombinedOutput()
		if err != nil {
			in.t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	archive := filepath.Join(dir, "sdk.tar")
	run(exec.CommandContext(in.t.Context(), "git", "-C", "../../..", "archive", "--output", archive, program.sdkCommit, "sdk/python/src"))
	run(exec.CommandContext(in.t.Context(), "tar", "-xf", archive, "-C", dir))
	sdk := filepath.Join(dir, "sdk/python/src")

	runHalf := func(half string) {
		in.t.Helper()
		cmd := exec.CommandContext(in.t.Context(), service.Python(in.t), program.file, half, dir)
		cmd.Env = slices.Concat(in.Env, []string{"PYTHONPATH=" + sdk + ":" + service.Tool("sdk-python"), "PYTHONDONTWRITEBYTECODE=1"})
		in.want("the program's output", run(cmd), "finished with the SDK in "+sdk)
	}
	runHalf("before")
	return func() { runHalf("after") }
}
