//go:build race

package decodetest

// overhead scales every bound. The race detector makes growing a buffer allocate
// twice, pads small objects, and drops pooled buffers.
const overhead = 2
