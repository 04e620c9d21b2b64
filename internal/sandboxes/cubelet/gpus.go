package cubelet

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/gpu"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// hostGPUs are the cards that a host offers.
type hostGPUs struct {
	gpu.Inventory
	layer    string           // has the driver's files
	refusals map[string]error // by the name of a runtime driver: why it cannot use the cards
}

// openGPUs finds the cards. A broken installation of NVIDIA's driver leaves the host without any, unless the operator
// has named their specification.
func (env *environment) openGPUs(ctx context.Context) error {
	g := hostGPUs{refusals: map[string]error{}}
	var err error
	if g.Inventory, err = gpu.Discover(ctx, env.cfg.Cubelet.GPUSpec); len(g.Cards) > 0 {
		g.layer, err = g.Install(filepath.Join(env.dir, "gpu"))
	}
	switch {
	case err != nil && env.cfg.Cubelet.GPUSpec != "":
		return fault.Wrap(fault.BadConfig, err, "cubelet.gpu_spec")
	case err != nil:
		env.log.WarnContext(ctx, "failed to find the GPUs, so the host offers none", slog.String("error", err.Error()))
		return nil
	}
	for _, why := range g.Skipped {
		env.log.WarnContext(ctx, "a GPU is not offered", slog.String("reason", why))
	}
	if len(g.Cards) > 0 {
		for name, d := range env.drivers {
			g.refusals[name] = d.CheckGPUDriver(ctx, g.Driver)
		}
	}
	env.gpus = g
	return nil
}

// check returns an error unless a runtime driver can give sandboxes the host's cards.
func (g *hostGPUs) check(driver string) error {
	const remedy = "run `paddock doctor` on that host"
	if len(g.Cards) == 0 {
		return host.RefuseGPU("the host has no GPU", remedy)
	}
	if err := g.refusals[driver]; err != nil {
		return host.RefuseGPU(fmt.Sprintf("driver %s cannot use the host's GPUs: %v", driver, err), remedy)
	}
	return nil
}

// assignCardsLocked gives e its cards, which are those that it had before if they are free. A card stays taken for as long
// as its sandbox has a reservation, which ends only after the last of its processes.
func (env *environment) assignCardsLocked(e *journal.Entry) error {
	if e.Resources.GPUs == 0 {
		return nil
	}
	taken := map[string]bool{}
	for _, s := range env.ledger.sandboxes {
		for _, uuid := range s.status.Cards {
			taken[uuid] = taken[uuid] || s.reserved
		}
	}
	e.Cards = env.gpus.Choose(e.Resources.GPUs, e.Cards, taken)
	e.GPU = env.gpus.String()
	if free := int64(len(e.Cards)); free < e.Resources.GPUs {
		return env.ledger.withUsageLocked(fault.New(fault.InsufficientCapacity, "sandbox %s requests %d GPUs; host %s has %d free",
			e.ID, e.Resources.GPUs, env.ledger.nodeID, free))
	}
	return nil
}

// supplyGPU adds the devices of the cards of s to its runtime. It returns the layer with the driver's files, or "" if s
// has no cards.
func (s *Runner) supplyGPU() (layer string, _ error) {
	if s.source.WithMemory() && s.source.GPU != s.status.GPU {
		return "", &fault.Error{
			Code: fault.MemoryIncompatible,
			Message: fmt.Sprintf("the memory was saved with %s, but sandbox %s would have %s",
				cmp.Or(s.source.GPU, "no GPU"), s.id, cmp.Or(s.status.GPU, "no GPU")),
			Remedy: "the files remain: use `paddock sandbox resume --files-only`, or commit a snapshot to a template",
		}
	}
	if len(s.status.Cards) == 0 {
		return "", nil
	}
	g := &s.env.gpus
	if err := g.CheckLoaded(); err != nil {
		return "", &fault.Error{
			Code: fault.RuntimeFailed, Message: "GPU of sandbox " + s.id, Cause: err,
			Remedy: "run `nvidia-ctk cdi generate` for the new driver, and restart the cubelet",
		}
	}
	s.box.GPU = runtime.GPU{Driver: g.Driver, Devices: g.Devices(s.status.Cards)}
	return g.layer, nil
}

// variablesOf returns the variables of a sandbox's processes. The loader finds the driver's libraries without
// LD_LIBRARY_PATH, but Triton looks only there and in the cache of ldconfig.
func variablesOf(e journal.Entry) map[string]string {
	const name, dir = "LD_LIBRARY_PATH", "/" + gpu.LibraryDir
	if e.Resources.GPUs == 0 || slices.Contains(strings.Split(e.Envs[name], ":"), dir) {
		return e.Envs
	}
	all := map[string]string{}
	maps.Copy(all, e.Envs)
	all[name] = strings.TrimPrefix(e.Envs[name]+":"+dir, ":")
	return all
}
