package store

import (
	"context"
	"errors"
	"slices"
)

// RunGroup runs fns as one group, and reports whether any would run again alone.
func RunGroup(ctx context.Context, s *Store, fns ...func(*Tx) error) (alone bool, err error) {
	var calls []*sharedCall
	for _, fn := range fns {
		calls = append(calls, &sharedCall{ctx: ctx, fn: fn})
	}
	if err = s.runGroup(s.shared.options, calls); errors.Is(err, errRunAlone) || slices.ContainsFunc(calls, func(c *sharedCall) bool { return c.left }) {
		return true, nil
	}
	return false, err
}
