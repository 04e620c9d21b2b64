package e2b

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// noTimeout means that a sandbox never expires, for CubeSandbox's SDK as for the master.
const noTimeout = -1

// cubeCreateFields are the fields of a create that only CubeSandbox has.
type cubeCreateFields struct {
	Lifecycle *struct {
		OnTimeout  string `json:"onTimeout"`
		AutoResume *bool  `json:"autoResume"`
	} `json:"lifecycle"`
	Scope []string `json:"distributionScope"`
}

func (f cubeCreateFields) hasCubeFields() bool { return f.Lifecycle != nil || f.Scope != nil }

// applyCubeFields adds CubeSandbox's fields, rules and metadata options to a create.
func (c *call) applyCubeFields(f cubeCreateFields, req *client.SandboxCreateRequest) error {
	req.E2B.CubeSandbox, req.Scope = c.cube, f.Scope
	if l := f.Lifecycle; l != nil {
		if req.OnTimeout == client.OnTimeoutPause || req.AutoResume {
			return fault.New(fault.InvalidInput, "lifecycle cannot be combined with autoPause or autoResume")
		}
		req.OnTimeout, req.AutoResume = cmp.Or(l.OnTimeout, req.OnTimeout), isTrue(l.AutoResume)
	}
	c.allowRuleHosts(req.Network)
	if err := cmp.Or(c.applyNetworkMetadata(req), c.applyMountMetadata(req)); err != nil {
		return err
	}
	return c.translateRulesForDefault(req.Network)
}

// allowRuleHosts makes CubeSandbox's rules exceptions to a policy that restricts traffic, as they are there.
func (c *call) allowRuleHosts(policy *client.NetworkConfig) {
	if c.cube && policy != nil && (isFalse(policy.AllowInternetAccess) || len(policy.DenyOut) > 0) {
		policy.AllowOut = append(policy.AllowOut, netpolicy.AllowedByCubeRules(policy)...)
	}
}

// translateRulesForDefault translates the rules of a create that relies on internet access by default.
// The master would reject them, because it applies that default later.
func (c *call) translateRulesForDefault(policy *client.NetworkConfig) error {
	if policy == nil || len(policy.Rules) == 0 || policy.AllowInternetAccess != nil || !c.cfg.InternetAccess {
		return nil
	}
	open := *policy
	open.AllowInternetAccess = new(true)
	translated, err := netpolicy.Normalize(&open)
	if err == nil {
		policy.Inject, policy.Rules = translated.Inject, nil
	}
	return err
}

// rollbackTarget returns the ID of the snapshot that has a name in E2B's form. It leaves any other name for the master
// to resolve, which looks among the sandbox's own snapshots first.
func (c *call) rollbackTarget(given string) (string, error) {
	if n, err := parseName(given); err == nil {
		found, err := c.findSnapshots(n)
		if err == nil {
			return found[len(found)-1].SnapshotID, nil
		}
		if n.isSnapshotID() || !errors.Is(err, fault.SnapshotNotFound) {
			return "", err
		}
	}
	return given, nil
}

func (c *call) rollback() error {
	var in struct {
		SnapshotID string `json:"snapshotID"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	s, err := c.sandbox(c.api.GetSandbox)
	if err != nil {
		return err
	}
	to, err := c.rollbackTarget(in.SnapshotID)
	if err == nil {
		_, err = c.api.RollbackSandbox(c.ctx, client.RollbackRequest{SandboxID: s.SandboxID, SnapshotID: to})
	}
	if errors.Is(err, fault.SnapshotNotFound) { // the SDK reports any other 404 as a missing sandbox
		return templateNotFound(in.SnapshotID, err)
	} else if err != nil {
		return err
	}
	return c.reply(http.StatusOK, map[string]string{"sandboxID": s.SandboxID, "snapshotID": in.SnapshotID, "status": "success"})
}
