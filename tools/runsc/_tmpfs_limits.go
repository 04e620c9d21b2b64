// Package tmpfs is gVisor's. scripts/runsc.sh adds this file to it: files in memory stay
// within the sandbox's limit, and /dev/shm can be resized.
package tmpfs

import (
	"fmt"
	"regexp"
	"sync"

	"gvisor.dev/gvisor/pkg/hostarch"
)

// Admit reports whether files in memory may grow by the given size.
var Admit = func(bytes uint64) bool { return true }

func (fs *filesystem) admitsPages(pages uint64) bool {
	return fs.mf.IsDiskBacked() || Admit(pages*hostarch.PageSize)
}

// fallocating makes each fallocate in memory see what the one before it has committed.
var fallocating sync.Mutex

func (fs *filesystem) lockFallocate() (unlock func()) {
	if fs.mf.IsDiskBacked() {
		return func() {}
	}
	fallocating.Lock()
	return fallocating.Unlock
}

// Resize sets the size of the file system, but not below what it holds.
func (fs *filesystem) Resize(bytes uint64) {
	pages := max((bytes+hostarch.PageSize-1)/hostarch.PageSize, fs.pagesUsed.Load())
	if pages != fs.maxSizeInPages {
		fs.maxSizeInPages = pages
		fs.mopts = regexp.MustCompile(`\bsize=\w+`).ReplaceAllString(fs.mopts, fmt.Sprintf("size=%dk", pages*hostarch.PageSize>>10))
	}
}
