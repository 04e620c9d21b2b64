package dockerapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
)

// deviceRequest is what `docker run --gpus` sends.
type deviceRequest struct {
	Driver       string
	Count        int64 // -1 means all
	DeviceIDs    []string
	Capabilities [][]string // alternatives
	Options      map[string]string
}

// gpuTypeOption lists the acceptable models, as in --gpus 'count=1,options=type=H100|H200'.
const gpuTypeOption = "type"

// gpu returns the cards that a container asks for, or nil. A request for all cards gets one, because a sandbox has no
// machine of its own whose cards it could take. If the request is unsupported, gpu describes it and says what to use instead.
func (h *hostConfig) gpu() (_ *client.GPUSpec, refused, instead string) {
	if len(h.DeviceRequests) == 0 {
		return nil, "", ""
	}
	r := h.DeviceRequests[0]
	computes := func(all []string) bool {
		return !slices.ContainsFunc(all, func(c string) bool { return !slices.Contains([]string{"gpu", "nvidia", "compute", "utility"}, c) })
	}
	switch {
	case len(h.DeviceRequests) > 1:
		return nil, "more than once", "pass one, with a count"
	case r.Driver != "" && r.Driver != "nvidia", len(r.Capabilities) > 0 && !slices.ContainsFunc(r.Capabilities, computes):
		return nil, "for a device other than an NVIDIA card for computing", "use a real Docker engine"
	case len(r.DeviceIDs) > 0:
		return nil, "device=" + strings.Join(r.DeviceIDs, ","), "pass a count, such as --gpus 1; Paddock chooses the cards"
	case slices.ContainsFunc(slices.Collect(maps.Keys(r.Options)), func(name string) bool { return name != gpuTypeOption }):
		return nil, "with an option other than " + gpuTypeOption, "leave it out"
	case r.Count == -1:
		r.Count = 1
	}
	return &client.GPUSpec{Count: r.Count, Types: strings.FieldsFunc(r.Options[gpuTypeOption], func(c rune) bool { return c == '|' || c == ',' })}, "", ""
}
