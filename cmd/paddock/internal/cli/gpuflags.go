package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// GPUFlags are --gpu and --gpu-type, which sandboxes and templates share.
type GPUFlags struct {
	count string
	types []string
}

// AddTo adds the flags. byDefault says how many cards there are without them.
func (g *GPUFlags) AddTo(f *pflag.FlagSet, byDefault string) {
	f.StringVar(&g.count, "gpu", "", "number of whole NVIDIA cards, which needs the grant gpus (default: "+byDefault+")")
	f.StringSliceVar(&g.types, "gpu-type", nil, "with --gpu: the acceptable models, such as H100,H200 (default: any)")
}

// Spec returns what the flags ask for, or nil if neither is given.
func (g *GPUFlags) Spec() (*client.GPUSpec, error) {
	if g.count == "" {
		if len(g.types) > 0 {
			return nil, fault.New(fault.InvalidInput, "--gpu-type needs --gpu, such as --gpu 1")
		}
		return nil, nil
	}
	count, err := strconv.ParseInt(g.count, 10, 64)
	if err != nil {
		return nil, &fault.Error{
			Code: fault.InvalidInput, Message: fmt.Sprintf("--gpu %.64q: must be a number of whole cards", g.count),
			Remedy: "name a model with --gpu-type; to share a card, let sandboxes take turns with --idle-pause",
		}
	}
	return &client.GPUSpec{Count: count, Types: g.types}, host.CheckGPUs(count, g.types)
}

// FormatGPU describes a request for cards, such as "2 (H100 or H200)".
func FormatGPU(g client.GPUSpec) string {
	if len(g.Types) == 0 {
		return fmt.Sprint(g.Count)
	}
	return fmt.Sprintf("%d (%s)", g.Count, strings.Join(g.Types, " or "))
}
