package lifecycle

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// isDamage reports whether a sandbox's reason is its host's report of damaged saved state.
func isDamage(reason string) bool { return strings.HasPrefix(reason, sandbox.DamagePrefix) }

// abandonDamagedState takes a paused sandbox from its host if its state there is damaged and it has a
// durable copy, which the resume then uses. The user has consented to the loss of later writes.
func (svc *Service) abandonDamagedState(ctx context.Context, id sandbox.ID) error {
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil || s.State != sandbox.Paused || s.HostID == "" || s.Moving() || !strings.Contains(s.Reason, fault.MemoryImageDamaged.Name) {
			return err
		}
		if c, err := durabledb.Get(ctx, tx, s.ID); err != nil || c.Manifest == "" || c.Damage != "" {
			return err
		}
		if err := admitResume(ctx, tx, s, false); err != nil {
			return err
		}
		_, err = svc.Durable.ReleaseSandbox(ctx, tx, s)
		return err
	})
}

// endIdleIfDamaged makes an ordinary pause of an idle one whose wake-up has met damage. Its timeout would
// otherwise delete the intact files and the durable copy.
func (svc *Service) endIdleIfDamaged(ctx context.Context, id sandbox.ID) error {
	ctx, cancel := svc.Tasks.Detach(ctx, svc.TransitionTimeout) // the caller may have left
	defer cancel()
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err == nil && s.Asleep() && strings.Contains(s.Reason, fault.MemoryImageDamaged.Name) {
			_, err = sandboxdb.ClearIdle(ctx, tx, s)
		}
		return err
	})
}
