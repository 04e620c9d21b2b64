package guest

import (
	"slices"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/guest/sshserver"
)

// SSHFlag is the argument with which the guest's program serves SSH on its standard streams. It is a
// flag so that older guests reject it.
const SSHFlag = "--serve-ssh"

// servesSSH reports whether a command is that server, or a wrapper of it.
func servesSSH(c *envdpb.ProcessConfig) bool { return slices.Contains(c.GetArgs(), SSHFlag) }

// prepareSSH does what that server, with only its user's rights, cannot. It changes no files outside a sandbox.
func (g *Guest) prepareSSH(c *envdpb.ProcessConfig) {
	if g.init && servesSSH(c) {
		_ = sshserver.InstallProfileHook() // it may exist, and sessions work without it
	}
}
