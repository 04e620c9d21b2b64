package sandboxdb

import (
	"cmp"
	"context"
	"slices"

	"github.com/paddock-dev/paddock/internal/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// PageSandboxes is ListSandboxes in the order of creation, at a cost that does not grow with the
// table: it reads each state from sandbox_created or sandbox_tenant and merges the results.
func PageSandboxes(ctx context.Context, tx *store.Tx, f Filter) ([]sandbox.Sandbox, error) {
	states := slices.Compact(slices.Sorted(slices.Values(f.States)))
	if len(states) == 0 {
		states = sandbox.Machine.States()
	}
	var page []sandbox.Sandbox
	for _, state := range states {
		f.States = []sandbox.State{state}
		list, err := ListSandboxes(ctx, tx, f)
		if err != nil {
			return nil, err
		}
		page = append(page, list...)
	}
	slices.SortFunc(page, func(a, b sandbox.Sandbox) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), cmp.Compare(a.ID, b.ID))
	})
	if !f.Ascending {
		slices.Reverse(page)
	}
	return page[:min(len(page), f.Limit)], nil
}
