package runsc_test

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
)

// A killed process loses its arguments before it has released its memory and files.
func TestDeleteWaitsForAProcessThatIsSlowToExit(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const id = "i0123456789abcdef01234567"
	root, err := os.MkdirTemp("", "runsc") // the path must be short
	check(err)
	d, err := runsc.Open(runtimetest.Runsc(t), root)
	check(err)
	defer func() { check(d.Close()) }()

	// tail keeps its input in memory, and has the arguments of a sandbox's process.
	tail := exec.CommandContext(t.Context(), "tail", "-c", "1G", "-", root, id)
	tail.Args[0] = "runsc-sandbox"
	in, err := tail.StdinPipe()
	check(err)
	check(tail.Start())
	defer func() { _ = tail.Wait() }() // it is killed
	defer in.Close()
	zero, err := os.Open("/dev/zero")
	check(err)
	defer zero.Close()
	_, err = io.CopyN(in, zero, 512<<20)
	check(err)
	p, found := runtime.Find(tail.Process.Pid)
	if !found {
		t.Fatal("the process exited early")
	}

	check(d.Delete(t.Context(), id))
	if p.Alive() {
		t.Error("Delete returned while the process was still exiting")
	}
}

func TestDeleteEndsEveryProcessOfAPartlyExitedSandbox(t *testing.T) {
	const id, gone = "i0123456789abcdef01234567", 1 << 30 // above the largest PID
	for name, state := range map[string]func(pid int) (status string, kernel, gofer int){
		"kernel":           func(pid int) (string, int, int) { return "running", pid, gone },
		"file server":      func(pid int) (string, int, int) { return "running", gone, pid },
		"unfinished start": func(int) (string, int, int) { return "creating", gone, gone },
		"unknown PID":      func(int) (string, int, int) { return "running", gone, 0 },
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			root, err := os.MkdirTemp("", "runsc") // the path must be short
			check(err)
			d, err := runsc.Open(runtimetest.Runsc(t), root)
			check(err)
			defer func() { check(d.Close()) }()

			// cat has the arguments of a sandbox's process, and its echo shows that they can be read.
			cat := exec.CommandContext(t.Context(), "cat", "-", root, id)
			cat.Args[0] = "runsc-gofer"
			in, err := cat.StdinPipe()
			check(err)
			out, err := cat.StdoutPipe()
			check(err)
			check(cat.Start())
			defer func() { _ = cat.Wait() }() // it is killed
			defer in.Close()
			_, err = io.WriteString(in, "x")
			check(err)
			_, err = io.CopyN(io.Discard, out, 1)
			check(err)
			p, found := runtime.Find(cat.Process.Pid)
			if !found {
				t.Fatal("the process exited early")
			}
			status, kernel, gofer := state(p.PID)
			text := fmt.Appendf(nil, `{"status":%q,"sandbox":{"pid":%d},"goferPid":%d}`, status, kernel, gofer)
			check(os.WriteFile(filepath.Join(root, id+"_sandbox:"+id+".state"), text, 0o600))

			check(d.Delete(t.Context(), id))
			if p.Alive() {
				t.Error("the process survived")
			}
		})
	}
}

func TestPlatformFlag(t *testing.T) {
	for platform, want := range map[string]string{"": "--platform=systrap", "kvm": "--platform=kvm"} {
		if flags := (&runsc.Driver{Platform: platform}).Flags(runtime.Sandbox{}); !slices.Contains(flags, want) {
			t.Errorf("%v lacks %s", flags, want)
		}
	}
}
