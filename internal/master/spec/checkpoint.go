package spec

import (
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// A template declares with these variables that its program can start from a checkpoint.
const (
	// envCheckpoint repeats the start command, so that it does not apply to a derived template or a
	// create with another program.
	envCheckpoint = "PADDOCK_CHECKPOINT"
	// envCheckpointEnv has patterns for the variables that the program needs at its start.
	envCheckpointEnv = "PADDOCK_CHECKPOINT_ENV"

	maxEnvPatternBytes = 4 << 10 // longer patterns are ignored, which bounds the cost of matching
)

// checkpointTerms returns the terms on which the host may skip the start command, or nil. added has
// the names of the variables that the template lacks.
func (r *Resolved) checkpointTerms(added []string) *hostpb.CheckpointTerms {
	if declared := r.Envs[envCheckpoint]; declared == "" || declared != strings.Join(r.Command, " ") || r.Probe == nil {
		return nil
	}
	terms := &hostpb.CheckpointTerms{}
	list, given := r.Envs[envCheckpointEnv]
	if !given || len(list) > maxEnvPatternBytes {
		return terms
	}
	patterns := strings.Fields(list)
	for _, name := range added {
		if !slices.ContainsFunc(patterns, func(pattern string) bool {
			matched, err := path.Match(pattern, strings.ReplaceAll(name, "/", "-")) // A star stops at a slash.
			return matched || err != nil
		}) {
			terms.LateEnvs = append(terms.LateEnvs, name)
		}
	}
	slices.Sort(terms.LateEnvs)
	return terms
}
