// Package tier lets a test declare which make target runs it.
//
//	make test              every test that declares nothing (go test -short), and those of test/smoke
//	make test-integration  tests that call Integration (go test); make test-core runs a few of their packages
//	make test-slice        tests that call Slice, Size, Rounds or Sample (TEST_TIER=slice)
//	make test-all          those, and tests that call Long (TEST_TIER=long)
//
// scripts/test-packages.sh selects the packages of the first two targets.
// scripts/find-tests.awk finds the last two groups in the source, and test/shards.txt divides
// them into the shards of make test-all. Call Slice, Long, Size, Rounds and Sample in the body of
// the Test function: a call in a helper puts all tests of its package into the group.
package tier

import (
	"iter"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"
)

const (
	normal = iota
	slice
	long
)

var current = func() int {
	i := slices.Index([]string{normal: "", slice: "slice", long: "long"}, os.Getenv("TEST_TIER"))
	if i < 0 {
		panic("TEST_TIER must be slice, long or empty")
	}
	return i
}()

// Integration skips the test under -short. Call it if the test needs root, a
// server or a program other than Go, or takes more than about a second. The
// functions of test/service call it themselves.
func Integration(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("integration test: run make test-integration")
	}
}

// IntegrationPackage is Integration for all tests of a package. Call it first in
// an init function or in TestMain.
func IntegrationPackage() {
	// Flags are not parsed yet.
	if slices.Contains(os.Args, "-test.short=true") || slices.Contains(os.Args, "-test.short") {
		os.Exit(0)
	}
}

// Slice skips the test except in make test-slice and make test-all.
func Slice(tb testing.TB) {
	tb.Helper()
	if current < slice {
		tb.Skip("long test: run make test-slice, or set TEST_TIER=slice")
	}
}

// Long skips the test except in make test-all.
func Long(tb testing.TB) {
	tb.Helper()
	if current < long {
		tb.Skip("long test: run make test-all, or set TEST_TIER=long")
	}
}

// Full reports whether the tests run whole, as they must for a release or a change of pins (TEST_FULL=1).
// Otherwise a slow test may check a sample, which it chooses with [Seed].
func Full() bool { return os.Getenv("TEST_FULL") == "1" }

// Size returns the number of seeds, rounds or items for the current tier.
func Size(inTest, inSlice, inLong int) int {
	return []int{normal: inTest, slice: inSlice, long: inLong}[current]
}

// Budget is how long the rounds of a seeded test may go on in make test-all.
const Budget = time.Minute

// Rounds counts to Size. Unless the tests run whole, a long test makes only the rounds of a slice, and then
// those that begin within Budget of the first. So a slow machine checks less, instead of taking longer.
func Rounds(inTest, inSlice, inLong int) iter.Seq[int] {
	return func(yield func(int) bool) {
		began := time.Now()
		for i := range Size(inTest, inSlice, inLong) {
			if spent := current == long && i >= inSlice && !Full() && time.Since(began) >= Budget; spent || !yield(i) {
				return
			}
		}
	}
}

// Sample returns every fourth case in make test-integration, starting at one that depends
// on the seed, and all cases in make test-slice and make test-all.
func Sample[T any](tb testing.TB, cases []T) []T {
	tb.Helper()
	const step = 4
	if current >= slice || len(cases) == 0 {
		return cases
	}
	var sample []T
	for i := int(Seed(tb) % uint64(min(step, len(cases)))); i < len(cases); i += step {
		sample = append(sample, cases[i])
	}
	return sample
}

// Seed returns the first seed of a randomized test: TEST_SEED, or 1.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	text := os.Getenv("TEST_SEED")
	if text == "" {
		return 1
	}
	seed, err := strconv.ParseUint(text, 10, 40)
	if err != nil {
		tb.Fatalf("TEST_SEED: %v", err)
	}
	return seed
}
