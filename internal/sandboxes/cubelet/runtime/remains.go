package runtime

import (
	"context"
	"os"
	"time"
)

// protector is the part of a Driver that makes a sandbox's files outlast a crash and a power loss.
type protector interface {
	// Protect makes each later sync in s durable, and all other changes within 35 seconds. With now, the present files are
	// durable when it returns. It fails with errors.ErrUnsupported if the runtime of s cannot do that.
	Protect(ctx context.Context, s Sandbox, now bool) error
	// Flush must be called every 20 seconds for a protected sandbox.
	Flush(s Sandbox) error
	// ChangedAt returns when a protected sandbox last stored a change of its files; zero if it never has.
	ChangedAt(s Sandbox) time.Time
	// Remains returns what a protected sandbox has left in its directory. It has ended, and is not yet deleted.
	// The result is nil if it ended before any change was durable. Unusable remains give fault.MemoryImageDamaged.
	Remains(ctx context.Context, s Sandbox) (*Remains, error)
}

// Remains are the files of a sandbox that has crashed. They are untrusted.
type Remains struct {
	At time.Time // when they were last made durable
	// One of these is set. They act as the Driver's methods do for the files of a running sandbox.
	Export func(ctx context.Context, to Sink) error
	Diff   func(ctx context.Context, path string, limit int64) error
}

// LastWrite returns the latest modification time of those of the files that exist.
func LastWrite(paths ...string) (latest time.Time) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(latest) {
			latest = info.ModTime()
		}
	}
	return latest
}
