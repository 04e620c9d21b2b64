package tier

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestSamplesCoverEveryCase(t *testing.T) {
	defer func(was int) { current = was }(current)
	for n := 1; n <= 13; n++ {
		cases := make([]int, n)
		for i := range cases {
			cases[i] = i
		}
		current = normal
		var seen []int
		for seed := range min(n, 4) {
			t.Setenv("TEST_SEED", strconv.Itoa(seed))
			sample := Sample(t, cases)
			if len(sample) == 0 {
				t.Errorf("seed %d selects none of %d cases", seed, n)
			}
			seen = append(seen, sample...)
		}
		if slices.Sort(seen); !slices.Equal(seen, cases) {
			t.Errorf("consecutive seeds select %v of %d cases", seen, n)
		}
		for _, current = range []int{slice, long} {
			if got := Sample(t, cases); !slices.Equal(got, cases) {
				t.Errorf("tier %d selects %v of %d cases", current, got, n)
			}
		}
	}
}

func TestRoundsEndWithTheirBudget(t *testing.T) {
	defer func(was int) { current = was }(current)
	for _, c := range []struct {
		tier int
		full string
		each time.Duration
		want int
	}{
		{normal, "", Budget, 2},
		{slice, "", Budget, 3},
		{long, "", Budget, 3},
		{long, "", Budget / 10, 10},
		{long, "", 0, 100},
		{long, "1", Budget, 100},
	} {
		current = c.tier
		t.Setenv("TEST_FULL", c.full)
		synctest.Test(t, func(t *testing.T) {
			got := 0
			for range Rounds(2, 3, 100) {
				time.Sleep(c.each)
				got++
			}
			if got != c.want {
				t.Errorf("%+v: %d rounds", c, got)
			}
		})
	}
}
