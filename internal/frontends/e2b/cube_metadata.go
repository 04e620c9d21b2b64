package e2b

import (
	"cmp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// CubeSandbox's users put options into a create's metadata, also through E2B's SDKs. Restrictions and
// mounts therefore apply to every request. Other values of these keys are labels for E2B's clients.
const (
	policyKey = "network-policy"
	rulesKey  = "network-rules"
)

var hostMountKeys = []string{"host-mount", "hostdir-mount"} // the second is the older name

func restrictsNetwork(metadata map[string]string) bool {
	return metadata[policyKey] == "deny-all" || metadata[policyKey] == "custom"
}

// takeMetadata decodes the JSON in a key, if present, and removes the key: it may not fit in a label.
func takeMetadata(metadata map[string]string, key string, v any) error {
	text, given := metadata[key]
	if !given {
		return nil
	}
	delete(metadata, key)
	switch unknown, err := decode.JSON([]byte(text), v); {
	case err != nil:
		return fault.Wrap(fault.InvalidInput, err, "metadata %s", key)
	case len(unknown) > 0:
		return unsupported("the field " + fault.Clip(unknown[0], 512) + " of metadata " + key)
	}
	return nil
}

func (c *call) applyNetworkMetadata(req *client.SandboxCreateRequest) error {
	policy, given := req.Labels[policyKey]
	if !c.cube && !restrictsNetwork(req.Labels) {
		return nil
	}
	if _, hasRules := req.Labels[rulesKey]; hasRules && policy != "custom" {
		return fault.New(fault.InvalidInput, "metadata %s requires %s custom", rulesKey, policyKey)
	}
	own := cmp.Or(req.Network, &client.NetworkConfig{})
	switch {
	case !given:
		return nil
	case policy != "allow-all" && !restrictsNetwork(req.Labels):
		return fault.New(fault.InvalidInput, "metadata %s %.64q: must be allow-all, deny-all or custom", policyKey, policy)
	case policy == "allow-all" && isFalse(own.AllowInternetAccess), policy == "deny-all" && len(own.AllowOut) > 0:
		return fault.New(fault.InvalidInput, "metadata %s %s contradicts the request's other network settings", policyKey, policy)
	}
	var rules struct {
		Allow []string `json:"allow" max:"256"`
	}
	err := takeMetadata(req.Labels, rulesKey, &rules)
	// This overrides allow_internet_access: true, which E2B's older SDKs always send.
	req.Network = netpolicy.Merge(own, &client.NetworkConfig{AllowInternetAccess: new(policy == "allow-all"), AllowOut: rules.Allow})
	return err
}

// checkRestriction rejects a restriction in the metadata that leaves an entry of the template's allow-list in force.
func (c *call) checkRestriction(req client.SandboxCreateRequest) error {
	if !restrictsNetwork(req.Labels) {
		return nil
	}
	own, err := netpolicy.Normalize(req.Network)
	if err != nil {
		return err
	}
	req.NamedVolumes = nil // the sandbox of a repeated request holds them
	preview, err := c.api.PreviewSandbox(c.ctx, req)
	if err != nil {
		return err
	}
	for _, entry := range cmp.Or(preview.MergedRequest.Network, own).AllowOut {
		if !slices.Contains(own.AllowOut, entry) {
			return fault.New(fault.Unsupported, "metadata %s %s: the template allows %s; use a template without an allow-list", policyKey, req.Labels[policyKey], entry)
		}
	}
	return nil
}

// applyMountMetadata only translates. The master checks the tenant's grant, and the host its allow-list.
func (c *call) applyMountMetadata(req *client.SandboxCreateRequest) error {
	var mounts []client.VolumeMount
	for _, key := range hostMountKeys {
		if !c.cube && !strings.HasPrefix(strings.TrimSpace(req.Labels[key]), "[") {
			continue
		}
		var list []struct {
			HostPath  string `json:"hostPath"`
			MountPath string `json:"mountPath"`
			ReadOnly  bool   `json:"readOnly"`
		}
		if err := takeMetadata(req.Labels, key, &list); err != nil {
			return err
		}
		for _, m := range list {
			if m.HostPath == "" || m.MountPath == "" {
				return fault.New(fault.InvalidInput, "metadata %s: each mount needs hostPath and mountPath", key)
			}
			mounts = append(mounts, client.VolumeMount{HostPath: m.HostPath, ContainerPath: m.MountPath, ReadOnly: m.ReadOnly})
		}
	}
	if len(mounts) > 0 {
		req.Containers = []client.Container{{VolumeMounts: mounts}}
	}
	return nil
}
