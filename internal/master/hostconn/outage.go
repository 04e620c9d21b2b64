package hostconn

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// restartTime is how long a host may be silent and still count as restarting.
const restartTime = 30 * time.Second

// hostDown suggests a retry delay that is longer than clients wait.
type hostDown struct{ error }

func (e hostDown) Unwrap() error      { return e.error }
func (hostDown) After() time.Duration { return time.Minute }

// HintRetry returns the error of a call for a sandbox. If its host is unreachable and has been silent for
// longer than a restart takes, the error tells clients not to wait for it.
func (d *Pool) HintRetry(ctx context.Context, id string, cause error) error {
	if !errors.Is(cause, fault.HostUnreachable) {
		return cause
	}
	down, err := store.Read(ctx, d.db, func(tx *store.Tx) (bool, error) {
		s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(id))
		if err != nil {
			return false, err
		}
		f, err := sandboxdb.GetHost(ctx, tx, s.HostID)
		return tx.Now.Sub(f.HeartbeatAt) > restartTime, err
	})
	if err == nil && down {
		return hostDown{cause}
	}
	return cause
}

// IsDown reports whether HintRetry has found the host silent for too long.
func IsDown(err error) bool { return errors.As(err, new(hostDown)) }
