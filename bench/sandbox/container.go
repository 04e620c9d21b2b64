package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// container is run by an OCI runtime with its defaults, without Paddock.
type container struct {
	runtime    []string // the program and its global flags
	bundle, id string
}

// container starts a program on root, with limits unless they are nil. The current bench.Try removes the container.
func (r *rig) container(ctx context.Context, root string, runtime []string, limits *specs.LinuxResources, program ...string) container {
	name, id := filepath.Base(runtime[0]), fmt.Sprintf("paddock-bench-%d", os.Getpid())
	dir := filepath.Join(r.Dir, "work-"+name)
	c := container{append(slices.Clone(runtime), "--root", filepath.Join(dir, "state")), dir, id}
	bench.Cleanup(func() error { return c.command(context.WithoutCancel(ctx), "delete", "-force", id) })
	may := sandbox.DefaultCapabilities()
	spec := bench.Must(json.Marshal(specs.Spec{
		Version: "1.0.2", Root: &specs.Root{Path: root},
		Process: &specs.Process{
			Args: program, Cwd: "/", Env: []string{"PATH=/usr/bin:/bin"},
			Capabilities: &specs.LinuxCapabilities{Bounding: may, Effective: may, Permitted: may},
		},
		Mounts: []specs.Mount{{Destination: "/proc", Type: "proc", Source: "proc"}, {Destination: "/dev", Type: "tmpfs", Source: "tmpfs"}},
		Linux: &specs.Linux{CgroupsPath: "/" + id + "-" + name, Resources: limits, Namespaces: []specs.LinuxNamespace{
			{Type: specs.PIDNamespace}, {Type: specs.MountNamespace}, {Type: specs.NetworkNamespace},
		}},
	}))
	bench.Check(os.MkdirAll(dir, 0o700))
	bench.Check(os.WriteFile(filepath.Join(dir, "config.json"), spec, 0o600))
	bench.Check(c.detach(ctx, "run"))
	return c
}

func (c container) command(ctx context.Context, args ...string) error {
	return command(ctx, c.runtime[0], slices.Concat(c.runtime[1:], args)...)
}

// detach runs a command that starts c. The container inherits the output, so a pipe would never close.
func (c container) detach(ctx context.Context, args ...string) error {
	all := slices.Concat(c.runtime[1:], args, []string{"-detach", "-bundle", c.bundle, c.id})
	if err := exec.CommandContext(ctx, c.runtime[0], all...).Run(); err != nil {
		return fmt.Errorf("%s %s: %w", c.runtime[0], args[0], err)
	}
	return nil
}

func (c container) place() place {
	return onHost(filepath.Base(c.runtime[0]), slices.Concat(c.runtime, []string{"exec", c.id})...)
}
