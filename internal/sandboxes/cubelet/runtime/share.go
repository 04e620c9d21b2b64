package runtime

import "context"

// Sharer is a Checkpointer that honors Sandbox.Share.
type Sharer interface {
	// Shared returns how much of the memory and of the files of s is only in its image, and so counts
	// neither in its cgroup nor in its directory. Once ctx is done, the results are upper bounds.
	Shared(ctx context.Context, s Sandbox) (memory, files int64)
	// EndedOnDamage reports whether s, which has exited, claims to have found its image damaged. If
	// so, the next restore verifies all of that image.
	EndedOnDamage(s Sandbox) bool
}
