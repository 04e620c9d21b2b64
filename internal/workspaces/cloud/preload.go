package cloud

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// PreloadKey returns a key for the runs that probably need the same agent package and cached setup,
// or "". It is only a guess, because the inputs of a setup are unknown before the clone.
func (s *Store) PreloadKey(ctx context.Context, w WorkspaceSpec) string {
	if w.AgentSHA256 == "" {
		return ""
	}
	repository := w.Repository
	if digest, ok := workspace.UploadDigest(repository); ok { // it changes with each commit
		if m, err := s.Files.readManifest(ctx, uploadsOf(w.Tenant)+"/"+digest); err == nil && len(m.Keys) > 0 {
			repository = m.Keys[0]
		}
	}
	key := fmt.Appendf(nil, "%q %q %q %q %t", w.Tenant, repository, w.AgentSHA256, w.Setup.Command, w.Setup.Disabled)
	for _, text := range []string{w.Network, w.Setup.Network} {
		if policy, _ := netpolicy.Decode(text); policy != nil && len(policy.Inject) > 0 { // Encode wrote it
			key = fmt.Appendf(key, " %q", policy.Inject)
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256(key))
}

// taskKey returns a key that the attempts of one `paddock run -n` have in common, or "" if r has no use for
// another attempt's setup.
func taskKey(r *workspace.Run) string {
	if r.Kind != workspace.StandaloneRun || r.Options.Setup.NoCache {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %q %#v", r.Tenant, r.Actor, r.Title, r.Ref, r.Plugin, r.PluginVersion, r.Options)))
}
