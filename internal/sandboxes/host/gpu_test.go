package host

import (
	"errors"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestATypeMatchesWholeWordsOfAModel(t *testing.T) {
	card := GPU{Model: "NVIDIA A100-SXM4-80GB"}
	for name, want := range map[string]bool{"A100": true, "a100-80gb": true, "NVIDIA A100": true, "A10": false, "A100-40GB": false, "H100": false} {
		if got := card.IsOneOf([]string{"L4", name}); got != want {
			t.Errorf("%s: %t, want %t", name, got, want)
		}
	}
	if !card.IsOneOf(nil) {
		t.Error("a request without types does not accept the card")
	}
}

func TestCheckGPUs(t *testing.T) {
	for _, c := range []struct {
		count int64
		types []string
		want  *fault.Code
	}{
		{0, nil, nil},
		{MaxGPUs, []string{"H100", "RTX 6000 Ada"}, nil},
		{-1, nil, fault.InvalidInput},
		{MaxGPUs + 1, nil, fault.InvalidInput},
		{0, []string{"H100"}, fault.InvalidInput},
		{1, []string{""}, fault.InvalidInput},
		{1, []string{"H100\n"}, fault.InvalidInput},
		{1, slices.Repeat([]string{"H100"}, maxGPUTypes+1), fault.InvalidInput},
		{1, []string{"1g.10gb"}, fault.Unsupported},
		{1, []string{"H100 MIG"}, fault.Unsupported},
		{1, []string{"H100", "MI300X"}, fault.Unsupported},
	} {
		if err := CheckGPUs(c.count, c.types); (err == nil) != (c.want == nil) || err != nil && !errors.Is(err, c.want) {
			t.Errorf("%d of %q: %v, want %v", c.count, c.types, err, c.want)
		}
	}
}
