package cubelet

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	// revisionBlock is how many revisions are reserved on disk at once, so that an increment needs
	// no write.
	revisionBlock = 1 << 24
	// revisionMargin is how many reserved revisions must remain for admission to succeed. Deletes and
	// exits also need revisions and cannot be rejected.
	revisionMargin = 1 << 20
)

// revisionCounter orders the host's usage reports. It never decreases, even across restarts: the
// file contains a limit that no revision has reached, and the next process starts there. The ledger's lock
// guards next and limit.
type revisionCounter struct {
	path        string
	next, limit int64
}

// openRevisionCounter continues from the stored limit. Without a file it starts at the current time
// in microseconds, so a host that lost its data directory still exceeds its earlier revisions.
func openRevisionCounter(path string) (revisionCounter, error) {
	k := revisionCounter{path: path, next: time.Now().UnixMicro()}
	b, err := os.ReadFile(path)
	switch {
	case err == nil:
		if k.next, err = strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err != nil || k.next < 0 || k.next > 1<<62 {
			return k, fault.New(fault.DataDirUnusable, "%s does not contain a valid revision number: remove it to reset the counter", path)
		}
	case !errors.Is(err, os.ErrNotExist):
		return k, fault.Wrap(fault.DataDirUnusable, err, "revision")
	}
	k.limit = k.next
	if err := k.reserve(k.next + revisionBlock); err != nil {
		return k, err
	}
	k.limit = k.next + revisionBlock
	return k, nil
}

func (k *revisionCounter) reserve(limit int64) error {
	if err := durable.Replace(k.path, fmt.Appendln(nil, limit)); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "revision")
	}
	return nil
}

// exhausted reports whether the remaining revisions are needed for deletes and exits.
func (k *revisionCounter) exhausted() bool { return k.limit-k.next < revisionMargin }

// extend reserves a new block once half of the current one is used. It writes without holding mu.
func (k *revisionCounter) extend(mu sync.Locker) error {
	mu.Lock()
	next, limit := k.next, k.limit
	mu.Unlock()
	if limit-next > revisionBlock/2 {
		return nil
	}
	if err := k.reserve(next + revisionBlock); err != nil {
		return err
	}
	mu.Lock()
	k.limit = next + revisionBlock
	mu.Unlock()
	return nil
}

// Usage returns the host's current allocation, with its revision.
func (c *Cubelet) Usage() *hostpb.HostTruth {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.ledger.usageLocked()
}
