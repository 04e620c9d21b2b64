package scheduler_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

func gpuHost(id, model string, cards, used int64) host.Record {
	h := newHost(id)
	h.GPU, h.Allocatable.GPUs, h.Allocated.GPUs = host.GPU{Model: model, Driver: "580.1"}, cards, used
	h.DriverCapabilities = map[string]host.DriverCapabilities{host.DriverRunsc: {GPUs: true}}
	return h
}

func TestPlacementOfGPUs(t *testing.T) {
	busy, full := newHost("busy"), newHost("full")
	busy.Allocated.MilliCPU, full.Allocated.MilliCPU = 9000, 10_000
	h100, l4 := gpuHost("h100", "NVIDIA H100 PCIe", 2, 1), gpuHost("l4", "NVIDIA L4", 4, 0)
	unsupported, reserved := gpuHost("unsupported", "NVIDIA L4", 1, 0), gpuHost("reserved", "NVIDIA L4", 1, 0)
	unsupported.DriverCapabilities, reserved.Labels = nil, map[string]string{"gpu": "true"}
	for name, c := range map[string]struct {
		hosts []host.Record
		count int64
		types []string
		code  *fault.Code
		want  string // the host, or a part of the error
	}{
		"the type":                  {[]host.Record{busy, h100, l4}, 1, []string{"A100", "H100"}, nil, "h100"},
		"the count":                 {[]host.Record{busy, h100, l4}, 2, nil, nil, "l4"},
		"cards in use":              {[]host.Record{h100, l4}, 2, []string{"H100"}, fault.NoCapacity, "gpus 1"},
		"an unknown type":           {[]host.Record{busy, l4}, 1, []string{"H100"}, fault.NoHost, "host l4 has NVIDIA L4"},
		"no cards":                  {[]host.Record{busy}, 1, nil, fault.NoHost, "no host has a GPU"},
		"an unsupported driver":     {[]host.Record{unsupported}, 1, nil, fault.NoHost, "cannot use its NVIDIA L4 with driver 580.1 under runsc"},
		"the label gpu":             {[]host.Record{reserved}, 1, nil, nil, "reserved"},
		"others avoid the cards":    {[]host.Record{l4, busy}, 0, nil, nil, "busy"},
		"unless nothing else fits":  {[]host.Record{l4, full}, 0, nil, nil, "l4"},
		"even if a card has failed": {[]host.Record{gpuHost("failed", "NVIDIA L4", 1, 2)}, 0, nil, nil, "failed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRequest()
			r.Resources.GPUs, r.GPUTypes = c.count, c.types
			d, err := newScheduler(t).Decide(scheduler.NewView(c.hosts, now), scheduler.NewLedger(), r, now)
			if c.code == nil && (err != nil || d.Host != host.ID(c.want)) {
				t.Errorf("host %q, %v; want %s", d.Host, err, c.want)
			}
			if c.code != nil && (!errors.Is(err, c.code) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %v with %q", err, c.code, c.want)
			}
		})
	}
}
