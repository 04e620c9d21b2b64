package service

import (
	"os"
	"os/exec"
	"testing"
)

// Python returns the path of the interpreter that setup provides, which has the version of .python-version.
func Python(tb testing.TB) string {
	tb.Helper()
	path := Tool("python", "bin", "python3")
	if _, err := os.Stat(path); err != nil {
		tb.Fatalf("this test needs the project's Python, which is not installed: run `make setup`: %v", err)
	}
	return path
}

// PythonSDK builds the wheel of sdk/python and unpacks it, so that harnesses find its entry points.
// It returns the variable with which Python finds the package.
func PythonSDK(tb testing.TB) string {
	tb.Helper()
	dir := tb.TempDir()
	for _, command := range [][]string{
		{Tool("..", "scripts", "python-wheel.sh"), dir, "0.0.0"},
		{Python(tb), "-m", "zipfile", "-e", dir + "/paddock_sandbox-0.0.0-py3-none-any.whl", dir + "/site"},
	} {
		if out, err := exec.CommandContext(tb.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			tb.Fatalf("%s: %v\n%s", command[0], err, out)
		}
	}
	return "PYTHONPATH=" + dir + "/site"
}
