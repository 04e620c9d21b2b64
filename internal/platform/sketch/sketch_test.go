package sketch_test

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/sketch"
)

func layer(name string, chunks int) (hashes [][32]byte) {
	for i := range chunks {
		hashes = append(hashes, sha256.Sum256(fmt.Append(nil, name, i)))
	}
	return hashes
}

func of(layers ...[][32]byte) sketch.Sketch {
	return sketch.Of(slices.Values(slices.Concat(layers...)), 64)
}

func TestShareEstimatesCommonChunks(t *testing.T) {
	base, holes := layer("base", 1400), make([][32]byte, 5000)
	have := sketch.Union{}
	have.Add(of(base, layer("a", 50), holes))
	for want, s := range map[float64]sketch.Sketch{1: of(base, holes), 0.7: of(base, layer("b", 600)), 0: of(layer("c", 2000), holes)} {
		if got := have.Share(s); math.Abs(got-want) > 0.15 {
			t.Errorf("got %.2f, want about %.2f", got, want)
		}
	}
	if got := have.Share(""); got != 0 {
		t.Errorf("an empty sketch has the share %v", got)
	}
}

func TestCoverChoosesWhatAddsMost(t *testing.T) {
	base, tools, data := layer("base", 2000), layer("tools", 800), layer("data", 500)
	candidates := []sketch.Sketch{"", "short", of(layer("other", 900)), of(base), of(data), of(base, tools), of(base, tools)}
	wanted := of(base, tools, data)
	if got := wanted.Cover(candidates, 5); !slices.Equal(got, []int{5, 4}) {
		t.Errorf("chose %v", got)
	}
	if got := wanted.Cover(candidates, 1); !slices.Equal(got, []int{5}) {
		t.Errorf("with a limit of 1, chose %v", got)
	}
}

func TestStoredSketchesStayValid(t *testing.T) {
	hashes := [][32]byte{{0, 1, 9, 10: 0, 1, 2}, {0, 1, 3, 10: 3, 4, 63}, {0, 3, 7, 10: 25}}
	if got := sketch.Of(slices.Values(hashes), 3); got != "zaade7---" {
		t.Errorf("got %q", got)
	}
}
