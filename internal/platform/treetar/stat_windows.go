package treetar

import (
	"io/fs"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// statOf reports no owner, and treats hard links as separate files.
func statOf(info fs.FileInfo) stat { return stat{mode: int64(localfs.Mode(info).Perm())} }

// touchLink leaves a symbolic link with the time of its creation.
func touchLink(*os.Root, string, time.Time) {}
