package templatecenter

import (
	"runtime/debug"
	"sync"
)

const (
	// largeImage is the estimated size from which a build's tables of files and chunks dominate the heap.
	largeImage = 4 << 30

	defaultGCPercent = 100
	// Those tables have few pointers, so frequent collections cost little.
	largeGCPercent = 20
)

// largeBuilds counts the builds of large images in this process.
var largeBuilds struct {
	sync.Mutex
	running int
	percent int // to restore
}

// limitGarbage keeps the heap from doubling during the build of a large image, unless GOGC is set.
func limitGarbage(imageBytes int64) (done func()) {
	if imageBytes < largeImage {
		return func() {}
	}
	b := &largeBuilds
	b.Lock()
	defer b.Unlock()
	if b.running++; b.running == 1 {
		if b.percent = debug.SetGCPercent(largeGCPercent); b.percent != defaultGCPercent {
			debug.SetGCPercent(b.percent)
		}
	}
	return func() {
		b.Lock()
		defer b.Unlock()
		if b.running--; b.running == 0 {
			debug.SetGCPercent(b.percent)
		}
	}
}
