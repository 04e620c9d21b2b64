// Package gpurig runs the same GPU programs on this machine and in its sandboxes, for test/gpu and bench/gpu.
//
// With a real card, both the machine and the image need python3 with PyTorch and Triton, a C compiler and nvcc, in the
// same versions.
package gpurig

import (
	"context"
	"embed"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/cluster"
)

// Template is the alias of the template that Create uses.
const Template = "cuda"

// BothDrivers is the setting of a host that offers gVisor and runc.
const BothDrivers = "PADDOCK_DRIVERS=runsc,oci"

const scriptTimeout = 5 * time.Minute

//go:embed programs
var programs embed.FS

// Rig is a cluster that has Template.
type Rig struct {
	*cluster.Cluster
	TB testing.TB
}

// Start runs `paddock up` on this machine's own cards, and builds Template from a local image. If dir is not "", the data
// stays there, and the next start finds the template.
func Start(tb testing.TB, image, dir string) Rig {
	tb.Helper()
	c := cluster.Prepare(tb, cluster.Options{Dir: dir, Defaults: true, Env: []string{BothDrivers}})
	c.Up()
	if t, err := c.Master.GetTemplate(tb.Context(), Template); err != nil || t.Status != client.StatusReady {
		c.Check(ignore.Error(err, fault.TemplateNotFound))
		c.MustSlowly(".", "tpl", "create-from-image", "--image", image, "--alias", Template,
			"--cpu", "4", "--memory", "8Gi", "--writable-layer-size", "2Gi")
	}
	return Rig{c, tb}
}

// Create creates a sandbox from Template, and deletes it at the end.
func (r Rig) Create(flags ...string) (id string) {
	r.TB.Helper()
	id = strings.TrimSpace(r.Must(append([]string{"sandbox", "create", Template}, flags...)...))
	r.TB.Cleanup(func() { r.Delete(id) })
	return id
}

// Delete returns when a sandbox's cards are free.
func (r Rig) Delete(id string) {
	r.TB.Helper()
	r.Check(ignore.Error(r.Master.DeleteSandbox(context.WithoutCancel(r.TB.Context()), id), fault.SandboxNotFound))
}

// Script runs a shell script in a sandbox and returns its output. A failure of the script is an error.
func (r Rig) Script(id, script string, input []byte) (string, error) {
	var stdout, stderr strings.Builder
	request := client.ExecRequest{SandboxID: id, Command: []string{"sh", "-ec", script}, Stdin: input, TimeoutMS: scriptTimeout.Milliseconds()}
	exit, err := r.Master.Exec(r.TB.Context(), request, &stdout, &stderr)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("sandbox %s: exit status %d: %s%s", id, exit.Code, &stdout, &stderr)
	}
	return stdout.String(), err
}

// Run is Script for a script that must succeed.
func (r Rig) Run(id, script string) string {
	r.TB.Helper()
	out, err := r.Script(id, script, nil)
	r.Check(err)
	return out
}

// Native is Run on this machine, in a new directory.
func (r Rig) Native(script string) string {
	r.TB.Helper()
	ctx, cancel := context.WithTimeout(r.TB.Context(), scriptTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", "-ec", script)
	c.Dir = r.TB.TempDir()
	result := r.Exec(c)
	if result.Code != 0 {
		r.TB.Fatalf("on this machine: exit status %d: %s%s", result.Code, result.Stdout, result.Stderr)
	}
	return result.Stdout
}

// AwaitIdle waits until an idle pause has paused a sandbox.
func (r Rig) AwaitIdle(id string) {
	r.TB.Helper()
	r.Eventually("the idle pause of "+id, func() bool { return r.Info(id).Phase == "idle" })
}

// Info describes a sandbox without waking it.
func (r Rig) Info(id string) *client.Sandbox {
	r.TB.Helper()
	s, err := r.Master.GetSandbox(r.TB.Context(), id)
	r.Check(err)
	return s
}

// With returns a script that writes a file of the directory programs to its working directory, and then runs a command.
func With(name, command string) string {
	text, err := programs.ReadFile("programs/" + name)
	if err != nil {
		panic(err) // The name is a constant.
	}
	return fmt.Sprintf("cat >%s <<'END'\n%sEND\n%s\n", name, text, command)
}

// CompileKernel returns a script that builds the program ./kernel for the card.
func CompileKernel() string { return With("kernel.cu", "nvcc -O2 -arch=native -o kernel kernel.cu") }
