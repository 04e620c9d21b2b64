package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func (n *node) sessionOptions(ctx context.Context, session string) (*supportpb.GetSessionOptionsResponse, error) {
	return n.cloud.GetSessionOptions(ctx, &supportpb.GetSessionOptionsRequest{Epoch: n.epoch, ExecutionId: session, SupportsStart: true})
}

func (n *node) setSetupStatus(ctx context.Context, session string, status workspace.SetupStatus) error {
	_, err := n.cloud.RecordSetup(ctx, &supportpb.RecordSetupRequest{Epoch: n.epoch, ExecutionId: session, Status: string(status)})
	return err
}

// addOptions completes a session's input with what the control contract has no fields for.
func (n *node) addOptions(ctx context.Context, l *link, session string, in *nodelink.Session) error {
	options, err := n.sessionOptions(ctx, session)
	if err != nil {
		return err
	}
	if err := n.addMCPServers(ctx, l, options, in); err != nil {
		return err
	}
	if in.CommitterName, in.CommitterEmail = options.GetCommitterName(), options.GetCommitterEmail(); in.CommitterName != "" && l.revision < nodelink.RevisionCommitter {
		return n.substrate.OutdatedGuest(ctx, n.box.GetSubstrateSandboxId(), "set a committer")
	}
	if options.GetEarlier() != nil && l.revision < nodelink.RevisionEarlier {
		if _, err := n.cloud.SkipEarlier(ctx, &supportpb.SkipEarlierRequest{Epoch: n.epoch, ExecutionId: session}); err != nil {
			return err
		}
	}
	if err := n.addStart(ctx, l, session, options, in); err != nil {
		return err
	}
	setup := options.GetSetup()
	if l.revision == 0 { // such a Node would ignore them
		if setup.GetCommand() != "" || setup.GetNetwork() != "" || setup.GetNoCache() || options.GetSilenceTimeoutSeconds() != 0 {
			return n.substrate.OutdatedGuest(ctx, n.box.GetSubstrateSandboxId(), "run a setup or limit an agent's silence")
		}
		return n.setSetupStatus(ctx, session, workspace.SetupUnavailable)
	}
	// A Node that is too old for these ignores them, and Cloud then reports that the check did not run.
	if c := options.GetCheck(); c != nil {
		in.Check = &nodelink.Check{Command: c.GetCommand(), TimeoutSeconds: c.GetTimeoutSeconds()}
	}
	if e := options.GetEarlier(); e != nil {
		in.Earlier = &nodelink.Earlier{Task: e.GetTask(), Outcome: e.GetOutcome()}
	}
	in.AgentStartSeconds = seconds(n.config.StartTimeout)
	if interval := n.config.AutosaveInterval; interval > 0 && options.GetAutosaves() { // a Node before revision 2 ignores it
		in.Autosave = &nodelink.Autosave{IntervalSeconds: seconds(interval), KeepOpen: options.GetKeepOpen()}
	}
	if in.SilenceSeconds = cmp.Or(options.GetSilenceTimeoutSeconds(), seconds(n.config.SilenceTimeout)); setup.GetDisabled() {
		return nil
	}
	policy, err := netpolicy.Decode(setup.GetNetwork())
	if injects(policy) && l.revision < 2 { // the script would not trust the proxy
		return n.substrate.OutdatedGuest(ctx, n.box.GetSubstrateSandboxId(), "inject headers for a setup")
	}
	in.Setup = &nodelink.Setup{
		Command: setup.GetCommand(), TimeoutSeconds: seconds(n.config.SetupTimeout), CacheBytes: setup.GetCacheBytes(), NoCache: setup.GetNoCache(),
		// An agent could use a script or a package's hook to reach what only setup may, or to use a secret, in the next run.
		BaseOnly:  setup.GetNetworkInherited() && setup.GetNetwork() != "",
		NewScript: !setup.GetNetworkInherited() && setup.GetNetwork() != "",
	}
	if l.revision < nodelink.RevisionSources { // its cache may have output that was made from other sources
		in.Setup.CacheBytes = 0
	}
	return err
}

func seconds(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) }

// addStart gives a session its start commands. If its Node is too old for them, the user's own is
// refused, and the repository's get a warning.
func (n *node) addStart(ctx context.Context, l *link, session string, options *supportpb.GetSessionOptionsResponse, in *nodelink.Session) error {
	start, box := options.GetStart(), n.box.GetSubstrateSandboxId()
	switch {
	case l.revision >= nodelink.RevisionStart:
		in.Start = &nodelink.StartCommands{
			Command: start.GetCommand(), TimeoutSeconds: seconds(n.config.SetupTimeout), Optional: start.GetOptional(), OptionalSeconds: start.GetOptionalSeconds(),
		}
	case start.GetCommand() != "":
		return n.substrate.OutdatedGuest(ctx, box, "run a start command")
	case start.GetOptional() != "" || start != nil && !options.GetSetup().GetDisabled() && n.substrate.MayHaveFile(ctx, box, nodelink.CheckoutDir+"/"+nodelink.StartScript):
		_, err := n.cloud.SkipStart(ctx, &supportpb.SkipStartRequest{Epoch: n.epoch, ExecutionId: session})
		return err
	}
	return nil
}

// advanceSetup applies a step that the Node reports. Cloud shows the setup as running from before
// its network opens until after that has closed, so a new controller can continue at any point.
func (n *node) advanceSetup(ctx context.Context, session string, step nodelink.SetupProgress) (access nodelink.SetupAccess, _ error) {
	n.settingUp.Lock()
	defer n.settingUp.Unlock()
	options, err := n.sessionOptions(ctx, session)
	switch {
	case err != nil:
		return access, err
	case step.Status == nodelink.SetupRunning && step.Suspend && options.GetSetup().GetStatus() == step.Status:
		// Without a key, the record closes the cache.
		if err := n.setSetupStatus(ctx, session, workspace.SetupRunning); err != nil {
			return access, err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), nodeTimeout) // as in runSetup
		defer cancel()
		return nodelink.SetupAccess{Suspended: true}, n.restoreAgentNetwork(ctx, options)
	case step.Status == nodelink.SetupRunning:
		return n.runSetup(ctx, session, options, step)
	}
	if err := n.restoreAgentNetwork(ctx, options); err != nil {
		return access, err
	}
	return access, n.setSetupStatus(ctx, session, workspace.SetupStatus(fault.Clip(step.Status, maxID)))
}

func (n *node) restoreAgentNetwork(ctx context.Context, options *supportpb.GetSessionOptionsResponse) error {
	setup := options.GetSetup()
	if setup.GetStatus() != nodelink.SetupRunning || setup.GetNetwork() == "" {
		return nil
	}
	policy, err := netpolicy.Decode(setup.GetAgentNetwork())
	if err != nil {
		return err
	}
	return n.substrate.SetNetwork(ctx, options.GetTenantId(), n.box.GetSubstrateSandboxId(), policy)
}

func (n *node) runSetup(ctx context.Context, session string, options *supportpb.GetSessionOptionsResponse, step nodelink.SetupProgress) (access nodelink.SetupAccess, _ error) {
	box, setup := n.box.GetSubstrateSandboxId(), options.GetSetup()
	template, current, err := n.substrate.Describe(ctx, box)
	if err != nil {
		return access, err
	}
	encoded, err := json.Marshal(current)
	if err != nil {
		return access, err
	}
	record := &supportpb.RecordSetupRequest{Epoch: n.epoch, ExecutionId: session, Status: step.Status, AgentNetwork: cmp.Or(setup.GetAgentNetwork(), string(encoded))}
	policy, agentErr := netpolicy.Decode(record.GetAgentNetwork())
	own, ownErr := netpolicy.Decode(setup.GetNetwork())
	if err := cmp.Or(agentErr, ownErr); err != nil {
		return access, err
	}
	if policy = netpolicy.ForSetup(policy, own); step.Inputs != "" {
		record.CacheKey = cacheKey(template, step.Inputs, policy)
	}
	access.Internet, access.Policy = netpolicy.HasInternet(current), fmt.Sprintf("%x", sha256.Sum256([]byte(record.GetAgentNetwork()+setup.GetNetwork())))
	if _, err := n.cloud.RecordSetup(ctx, record); err != nil || !step.Network || setup.GetNetwork() == "" {
		return access, err
	}
	// If the Node could cancel the update, it might be applied after the one that closes the network.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), nodeTimeout)
	defer cancel()
	access.Internet = netpolicy.HasInternet(policy)
	return access, n.substrate.SetNetwork(ctx, options.GetTenantId(), box, policy)
}

func injects(policy *client.NetworkConfig) bool { return len(netpolicy.Injections(policy)) > 0 }

// cacheKey names a cached setup. What a script downloaded with a secret goes only to runs with the same rules.
func cacheKey(template, inputs string, policy *client.NetworkConfig) string {
	var rules []byte
	if injects(policy) {
		rules, _ = json.Marshal(policy.Inject) // cannot fail
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s%s\n%s", template, rules, inputs)))
}

// admitModel fails while a session's setup is running. After it has succeeded, no setup can start.
func (n *node) admitModel(ctx context.Context, session string) error {
	n.settingUp.Lock()
	defer n.settingUp.Unlock()
	if n.pastSetup == session {
		return nil
	}
	options, err := n.sessionOptions(ctx, session)
	switch status := options.GetSetup().GetStatus(); {
	case err != nil:
	case status == nodelink.SetupRunning:
		err = fault.New(fault.StateConflict, "the model is not available during setup")
	case status == "":
		err = n.setSetupStatus(ctx, session, workspace.SetupSkipped)
	}
	if err == nil {
		n.pastSetup = session
		n.first.Load().end(true)
	}
	return err
}

func (n *node) hasInternet(ctx context.Context) (bool, error) {
	_, policy, err := n.substrate.Describe(ctx, n.box.GetSubstrateSandboxId())
	return netpolicy.HasInternet(policy), err
}
