package cubecli

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// CubeMaster's sandbox statuses.
const (
	statusCreated = iota
	statusRunning
	statusExited
	statusUnknown
	statusPausing
	statusPaused
)

func statusOf(b client.Sandbox) int {
	switch b.Status {
	case client.SandboxAllocating, client.SandboxStarting:
		return statusCreated
	case client.SandboxRunning:
		return statusRunning
	case client.SandboxPausing:
		return statusPausing
	case client.SandboxPaused, client.SandboxResuming:
		return statusPaused
	case client.SandboxTerminated:
		return statusExited
	}
	return statusUnknown // terminating or rolling back
}

// sandboxData has the fields of both a list's and an info's entries.
type sandboxData struct {
	SandboxID  string            `json:"sandbox_id"`
	Status     int               `json:"status"`
	HostID     string            `json:"host_id,omitempty"`
	HostIP     string            `json:"host_ip,omitempty"`
	SandboxIP  string            `json:"sandbox_ip,omitempty"`
	TemplateID string            `json:"template_id"`
	CPUCount   int64             `json:"cpu_count"`
	MemoryMB   int64             `json:"memory_mb"`
	Labels     map[string]string `json:"labels,omitempty"`
	CreateAt   int64             `json:"create_at"`        // Unix nanoseconds
	EndAt      int64             `json:"end_at,omitempty"` // Unix milliseconds
	Containers []containerData   `json:"containers,omitempty"`
}

type containerData struct {
	ContainerID string `json:"container_id"`
	Status      int    `json:"status"`
	Image       string `json:"image"`
	CreateAt    int64  `json:"create_at"`
	CPU         string `json:"cpu"`
	Mem         string `json:"mem"`
	Type        string `json:"type"`
}

func dataOf(b client.Sandbox, hostIP string) sandboxData {
	d := sandboxData{
		SandboxID: b.SandboxID, Status: statusOf(b), HostID: b.HostID, HostIP: hostIP, SandboxIP: b.SandboxIP,
		TemplateID: b.TemplateID, CPUCount: (b.MilliCPU + 999) / 1000, MemoryMB: b.MemBytes >> 20, Labels: b.Labels,
	}
	if t, err := time.Parse(time.RFC3339, b.CreatedAt); err == nil {
		d.CreateAt = t.UnixNano()
	}
	if t, err := time.Parse(time.RFC3339, b.EndAt); err == nil {
		d.EndAt = t.UnixMilli()
	}
	return d
}

// detailOf presents the sandbox as its own single container.
func detailOf(b client.Sandbox, hostIP string) sandboxData {
	d := dataOf(b, hostIP)
	d.Containers = []containerData{{
		ContainerID: b.SandboxID, Status: d.Status, Image: b.TemplateID, CreateAt: d.CreateAt,
		CPU: fmt.Sprintf("%dm", b.MilliCPU), Mem: fmt.Sprintf("%dMi", d.MemoryMB), Type: "sandbox",
	}}
	return d
}

// listRequest pages through hosts, not sandboxes. The first host has index 1.
type listRequest struct {
	RequestID    string `json:"requestID"`
	StartIndex   int    `json:"start_idx"`
	Size         int    `json:"size"` // 0 means all
	HostID       string `json:"host_id"`
	InstanceType string `json:"instance_type"`
	Filter       struct {
		Labels map[string]string `json:"label_selector"`
	} `json:"filter"`
}

type listResponse struct {
	client.Envelope
	EndIndex int           `json:"end_idx"`
	Size     int           `json:"size"`
	Total    int           `json:"total"`
	Data     []sandboxData `json:"data"`
}

// readList reads the query, which `list --old` sends, and then the body.
func readList(r *http.Request) (req listRequest, err error) {
	q := r.URL.Query()
	req.HostID, req.InstanceType, req.Filter.Labels = q.Get("host_id"), q.Get("instance_type"), map[string]string{}
	if req.StartIndex, err = number(q, "start_idx"); err != nil {
		return req, err
	}
	if req.Size, err = number(q, "size"); err != nil {
		return req, err
	}
	selector := strings.Join(q["filter.label_selector"], ",")
	for _, pair := range strings.FieldsFunc(selector, func(c rune) bool { return c == ',' }) {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return req, fault.New(fault.InvalidInput, "filter.label_selector %q: must be key=value", pair)
		}
		if earlier, twice := req.Filter.Labels[key]; twice && earlier != value {
			return req, fault.New(fault.InvalidInput, "filter.label_selector: label %.64q is given twice with different values", key)
		}
		req.Filter.Labels[key] = value
	}
	if err := serve.ReadOptionalJSON(r, maxBodyBytes, &req); err != nil {
		return req, err
	}
	if req.StartIndex < 0 || req.Size < 0 {
		return req, fault.New(fault.InvalidInput, "start_idx and size must not be negative")
	}
	return req, nil
}

func number(q url.Values, name string) (int, error) {
	n, err := strconv.Atoi(cmp.Or(q.Get(name), "0"))
	if err != nil {
		return 0, fault.New(fault.InvalidInput, "%s %q: must be a whole number", name, q.Get(name))
	}
	return n, nil
}

func (h *handler) listSandboxes(r *http.Request) (any, error) {
	req, err := readList(r)
	if err != nil {
		return nil, err
	}
	hosts, err := h.hosts(r.Context(), req.HostID)
	if err != nil {
		return nil, err
	}
	if req.HostID != "" { // the client sends its default page and type with a host
		req.StartIndex, req.InstanceType = 1, ""
	}
	hosts = slices.DeleteFunc(hosts, func(x client.Host) bool { return req.InstanceType != "" && x.InstanceType != req.InstanceType })
	skipped := min(max(req.StartIndex-1, 0), len(hosts))
	page := hosts[skipped:]
	if req.Size > 0 {
		page = page[:min(req.Size, len(page))]
	}
	resp := listResponse{Envelope: success(r, req.RequestID), EndIndex: skipped + len(page), Size: len(page), Total: len(hosts), Data: []sandboxData{}}
	for _, x := range page {
		found, err := h.api.ListSandboxes(r.Context(), client.SandboxQuery{HostID: x.NodeID, Labels: req.Filter.Labels})
		if err != nil {
			return nil, err
		}
		for _, b := range found {
			resp.Data = append(resp.Data, dataOf(b, x.HostIP))
		}
	}
	if req.HostID != "" || resp.EndIndex < len(hosts) || len(page) == 0 && req.StartIndex > 1 {
		return resp, nil
	}
	// The last page also has the sandboxes that are only in the object store.
	paused, err := h.api.ListSandboxes(r.Context(), client.SandboxQuery{States: []string{client.SandboxPaused}, Labels: req.Filter.Labels})
	for _, b := range paused {
		if b.HostID == "" {
			resp.Data = append(resp.Data, dataOf(b, ""))
		}
	}
	return resp, err
}

type infoRequest struct {
	RequestID     string `json:"requestID"`
	SandboxID     string `json:"sandbox_id"`
	HostID        string `json:"host_id"`
	ContainerPort int    `json:"container_port"`
}

type infoResponse struct {
	client.Envelope
	Data []sandboxData `json:"data"`
}

// sandboxInfo describes one sandbox, or all those of a host.
func (h *handler) sandboxInfo(r *http.Request) (any, error) {
	q := r.URL.Query()
	req := infoRequest{SandboxID: q.Get("sandbox_id"), HostID: q.Get("host_id")}
	if err := serve.ReadOptionalJSON(r, maxBodyBytes, &req); err != nil {
		return nil, err
	}
	var found []client.Sandbox
	switch {
	case req.ContainerPort != 0 || q.Has("container_port"):
		return nil, &fault.Error{Code: fault.Unsupported, Message: "container_port: sandbox ports are not mapped to host ports", Remedy: "use the proxy or `paddock sandbox port-forward`"}
	case req.SandboxID != "":
		b, err := h.api.GetSandbox(r.Context(), req.SandboxID)
		if err != nil {
			return nil, err
		}
		found = []client.Sandbox{*b}
	case req.HostID != "":
		if _, err := h.api.GetHost(r.Context(), req.HostID); err != nil {
			return nil, err
		}
		var err error
		if found, err = h.api.ListSandboxes(r.Context(), client.SandboxQuery{HostID: req.HostID}); err != nil {
			return nil, err
		}
	default:
		return nil, fault.New(fault.InvalidInput, "sandbox_id or host_id is required")
	}
	hosts, err := h.hosts(r.Context(), "")
	if err != nil {
		return nil, err
	}
	addresses := map[string]string{}
	for _, x := range hosts {
		addresses[x.NodeID] = x.HostIP
	}
	resp := infoResponse{Envelope: success(r, req.RequestID), Data: []sandboxData{}}
	for _, b := range found {
		resp.Data = append(resp.Data, detailOf(b, addresses[b.HostID]))
	}
	return resp, nil
}
