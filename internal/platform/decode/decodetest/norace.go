//go:build !race

package decodetest

const overhead = 1
