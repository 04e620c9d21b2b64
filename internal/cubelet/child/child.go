// Package child starts the programs that the cubelet runs on its host.
package child

import (
	"context"
	"os/exec"
	"syscall"
)

// Command is exec.CommandContext for a program in a process group of its own. A
// terminal sends Ctrl-C to the cubelet's whole group, which would interrupt a checkpoint
// or a start that the stopping cubelet still has time to finish.
func Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	c := exec.CommandContext(ctx, name, args...)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return c
}
