//go:build !unix

package dockercmd

// createPrivately does nothing, because a new file has the access rules of its directory on this system.
func createPrivately() (restore func()) { return func() {} }
