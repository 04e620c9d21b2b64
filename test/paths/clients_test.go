package paths_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// copier makes a copy with one of the clients. It takes the arguments of `paddock sandbox cp`, with flags last as --name=value.
type copier func(args ...string) cluster.Result

func (r rig) cli(string) copier {
	return func(args ...string) cluster.Result { return r.Try(append([]string{"sandbox", "cp"}, args...)...) }
}

// sdk starts one Python process for all copies of a test.
func (r rig) sdk(id string) copier {
	cmd := exec.CommandContext(r.t.Context(), service.Python(r.t), "testdata/copy_server.py", id)
	cmd.Env = slices.Concat(r.Env, []string{"PYTHONPATH=../../sdk/python/src:" + service.Tool("sdk-python"), "PYTHONDONTWRITEBYTECODE=1"})
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	r.Check(err)
	out, err := cmd.StdoutPipe()
	r.Check(err)
	r.Check(cmd.Start())
	r.t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test has killed it.
	requests, results := json.NewEncoder(in), json.NewDecoder(out)
	return func(args ...string) (result cluster.Result) {
		r.Check(requests.Encode(args))
		r.Check(results.Decode(&result))
		return result
	}
}

// copy makes a copy that must succeed without a warning.
func (r rig) copy(args ...string) {
	r.t.Helper()
	if result := r.cp(args...); result.Code != 0 || result.Stderr != "" {
		r.t.Fatalf("cp %q: %+v", args, result)
	}
}

// copySays makes a copy that must succeed or fail, with a text in its warning or error.
func (r rig) copySays(succeeds bool, text string, args ...string) {
	r.t.Helper()
	if result := r.cp(args...); (result.Code == 0) != succeeds || !strings.Contains(result.Stderr, text) {
		r.t.Errorf("cp %q: %+v; want success: %v, and %q", args, result, succeeds, text)
	}
}
