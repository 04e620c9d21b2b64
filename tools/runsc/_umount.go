// Package aumount is added to gVisor by scripts/runsc.sh. Every start runs runsc twice more,
// only to unmount /proc for the Sentry and for the gofer. This package does that before most
// other packages are initialized: Go takes those whose imports are ready by import path.
package aumount

import (
	"os"
	"syscall"
)

func init() {
	if len(os.Args) != 4 || os.Args[1] != "umount" || os.Args[2] != "--sync-fd=3" || os.Args[3] != "/proc" {
		return
	}
	_, err := os.NewFile(3, "sync").Read(make([]byte, 1))
	if err == nil {
		err = syscall.Unmount("/proc", syscall.MNT_DETACH)
	}
	if err != nil {
		println("unmounting /proc:", err.Error())
		os.Exit(128)
	}
	os.Exit(0)
}
