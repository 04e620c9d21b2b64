package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/guest/sshserver"
)

// serveSSH serves one SSH connection on the standard streams, and returns the exit status. Sessions start
// in the directory that args names, or else in the home, to which scp's paths are relative.
func serveSSH(args []string) int {
	dir := os.Getenv("HOME")
	if len(args) > 0 {
		dir = args[0]
	}
	_ = os.Chdir(dir) // an image may lack the home; the sandbox's working directory then remains
	// Other processes of the user, such as an agent, must not read or take over the connection.
	err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	if err == nil {
		err = sshserver.Serve(os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
