package gpu_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/gpu"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/testkit"
)

const model = "NVIDIA H200"

func TestAHostOffersWholeCardsOfOneModel(t *testing.T) {
	inv, err := gpu.Discover(t.Context(), fakegpu.Install(t, fakegpu.Driver, false,
		fakegpu.Card{Index: 0, Model: "NVIDIA A100", MIG: true}, fakegpu.Card{Index: 1, Model: model},
		fakegpu.Card{Index: 2, Model: "NVIDIA L4"}, fakegpu.Card{Index: 3, Model: model}))
	testkit.Must(t, err)
	if inv.GPU != (host.GPU{Model: model, Driver: fakegpu.Driver}) || len(inv.Cards) != 2 {
		t.Fatalf("it offers %+v", inv)
	}
	if len(inv.Skipped) != 2 || !strings.Contains(inv.Skipped[0], "MIG") || !strings.Contains(inv.Skipped[1], "one model") {
		t.Errorf("it skips %q", inv.Skipped)
	}

	first, second := inv.Cards[0].UUID, inv.Cards[1].UUID
	if got := inv.Choose(1, []string{second}, nil); !slices.Equal(got, []string{second}) {
		t.Errorf("with a preference, it chooses %q", got)
	}
	if got := inv.Choose(2, []string{second}, map[string]bool{second: true}); !slices.Equal(got, []string{first}) {
		t.Errorf("with a card in use, it chooses %q", got)
	}
	var paths []string
	for _, d := range inv.Devices([]string{second}) {
		paths = append(paths, d.Path)
	}
	if want := []string{"/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia3"}; !slices.Equal(paths, want) {
		t.Errorf("the devices are %q, want %q", paths, want)
	}
}

func TestUnusableSpecifications(t *testing.T) {
	for text, want := range map[string]string{
		"kind: amd.com/gpu":    "supports only nvidia.com/gpu",
		"kind: nvidia.com/gpu": "does not list nvidia-smi",
		"kind: [":              "nvidia.yaml",
		"kind: nvidia.com/gpu\ncontainerEdits: {mounts: [null, {hostPath: /missing/nvidia-smi}]}": "nvidia-smi:",
	} {
		spec := filepath.Join(t.TempDir(), "nvidia.yaml")
		testkit.Must(t, os.WriteFile(spec, []byte(text), 0o644))
		if _, err := gpu.Discover(t.Context(), spec); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
