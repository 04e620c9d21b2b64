package templatecenter

import (
	"runtime/debug"
	"slices"
	"testing"
)

func TestLargeBuildsLimitGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(defaultGCPercent))
	var got []int
	note := func() {
		percent := debug.SetGCPercent(defaultGCPercent)
		debug.SetGCPercent(percent)
		got = append(got, percent)
	}
	small := limitGarbage(largeImage - 1)
	note()
	first, second := limitGarbage(largeImage), limitGarbage(largeImage)
	small()
	first()
	note()
	second()
	note()
	debug.SetGCPercent(300) // as GOGC does
	defer limitGarbage(largeImage)()
	note()
	if want := []int{100, 20, 100, 300}; !slices.Equal(got, want) {
		t.Errorf("the GC percents were %v, want %v", got, want)
	}
}
