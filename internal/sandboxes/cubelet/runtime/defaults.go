package runtime

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Defaults has the methods of a driver that saves no memory and leaves limits to the cgroup.
type Defaults struct{}

// Kill does nothing.
func (Defaults) Kill(context.Context, string) error { return nil }

// Protect fails.
func (Defaults) Protect(context.Context, Sandbox, bool) error { return errors.ErrUnsupported }

// Flush does nothing.
func (Defaults) Flush(Sandbox) error { return nil }

// ChangedAt knows no change.
func (Defaults) ChangedAt(Sandbox) time.Time { return time.Time{} }

// Remains finds none.
func (Defaults) Remains(context.Context, Sandbox) (*Remains, error) { return nil, nil }

// Checkpoint fails.
func (Defaults) Checkpoint(context.Context, string, string, bool) error { return errors.ErrUnsupported }

// CanExport is false.
func (Defaults) CanExport(context.Context, string) bool { return false }

// Export fails.
func (Defaults) Export(context.Context, string, string, Sink) error { return errors.ErrUnsupported }

// Seal fails.
func (Defaults) Seal(context.Context, string) error { return errors.ErrUnsupported }

// Verify fails.
func (Defaults) Verify(context.Context, string, bool) error { return errors.ErrUnsupported }

// HasNestedNetworks reports none.
func (Defaults) HasNestedNetworks(context.Context, string) bool { return false }

// RunsOnRetired is false.
func (Defaults) RunsOnRetired(string) (string, bool) { return "", false }

// Restore fails.
func (Defaults) Restore(context.Context, Sandbox, string) (Process, error) {
	return Process{}, errors.ErrUnsupported
}

// WrittenBy knows no version.
func (Defaults) WrittenBy(string) string { return "" }

// Needs requires nothing.
func (Defaults) Needs(string) host.Needs { return host.Needs{} }

// Versions offers none.
func (Defaults) Versions() []string { return nil }

// CPUFeatures offers none.
func (Defaults) CPUFeatures() []string { return nil }

// CreateStandby fails.
func (Defaults) CreateStandby(context.Context, Sandbox) (Process, error) {
	return Process{}, errors.ErrUnsupported
}

// Assign fails.
func (Defaults) Assign(context.Context, Sandbox) error { return errors.ErrUnsupported }

// Shared reports nothing.
func (Defaults) Shared(context.Context, Sandbox) (memory, files int64) { return 0, 0 }

// EndedOnDamage is false.
func (Defaults) EndedOnDamage(Sandbox) bool { return false }

// Overhead is zero.
func (Defaults) Overhead(int64) int64 { return 0 }

// Headroom is zero.
func (Defaults) Headroom(int64) int64 { return 0 }

// SaveHeadroom is zero.
func (Defaults) SaveHeadroom(int64) int64 { return 0 }

// LimitEvents reports none.
func (Defaults) LimitEvents(context.Context, string) (LimitEvents, error) { return LimitEvents{}, nil }

// Usage fails.
func (Defaults) Usage(context.Context, string) (Usage, error) { return Usage{}, errors.ErrUnsupported }

// Crashed is false.
func (Defaults) Crashed(Sandbox) bool { return false }

// Unstall does nothing.
func (Defaults) Unstall(context.Context, string) {}

// Stalled returns nil.
func (Defaults) Stalled(string) error { return nil }
