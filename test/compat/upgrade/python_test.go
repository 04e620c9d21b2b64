package upgrade

import (
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/test/service"
)

// sdkCommit is release 0.5.0, the first with a Python SDK.
const sdkCommit = "a419365f"

// addPythonProgram runs testdata/program.py with the Python SDK of 0.5.0. Its check runs the second half of
// the program with the same SDK, as a user does who upgrades only the server.
func addPythonProgram(in *installation) func() {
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
	run(exec.CommandContext(in.t.Context(), "git", "-C", "../../..", "archive", "--output", archive, sdkCommit, "sdk/python/src"))
	run(exec.CommandContext(in.t.Context(), "tar", "-xf", archive, "-C", dir))
	sdk := filepath.Join(dir, "sdk/python/src")

	runHalf := func(half string) {
		in.t.Helper()
		cmd := exec.CommandContext(in.t.Context(), service.Python(in.t), "testdata/program.py", half, dir)
		cmd.Env = slices.Concat(in.Env, []string{"PYTHONPATH=" + sdk + ":" + service.Tool("sdk-python"), "PYTHONDONTWRITEBYTECODE=1"})
		in.want("the program's output", run(cmd), "finished with the SDK in "+sdk)
	}
	runHalf("before")
	return func() { runHalf("after") }
}
