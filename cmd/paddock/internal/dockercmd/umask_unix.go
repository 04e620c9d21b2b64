//go:build unix

package dockercmd

import "syscall"

// createPrivately makes new files accessible only to this user, until restore is called. It affects the whole process.
func createPrivately() (restore func()) {
	before := syscall.Umask(0o177)
	return func() { syscall.Umask(before) }
}
