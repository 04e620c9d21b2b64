package rotation

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

const configureBoth = "restart every master and cloud process with the new key as workspace_api.encryption_key, and the current one as workspace_api.previous_encryption_key"

func (svc *Service) serveRotate(r *http.Request, req client.EncryptionKeyRotateRequest) (resp client.EncryptionKeyStatus, _ error) {
	if err := svc.rotate(r.Context(), req.Force); err != nil {
		return resp, err
	}
	return svc.serveStatus(r)
}

func (svc *Service) rotate(ctx context.Context, force bool) error {
	svc.rotating.Lock()
	defer svc.rotating.Unlock()
	s, err := svc.stage(ctx)
	next := s.Configured
	switch {
	case err != nil:
		return err
	case next == s.Current && s.Rotated() && len(svc.keys.Ring.Configured()) > 1: // a repeated request
		return nil
	case next == s.Current:
		return &fault.Error{Code: fault.StateConflict, Message: "this master has no new encryption key", Remedy: configureBoth}
	case s.Successor(next) != nil:
		return &fault.Error{Code: fault.StateConflict, Message: "encryption key " + next.ID + " was replaced earlier, and cannot be used again", Remedy: configureBoth}
	case !force:
		if err := svc.checkHolders(ctx, next); err != nil {
			return err
		}
	}
	// The store gets the history first: once data depends on it, a restore of the database must not lose it.
	history := next.SealHistory(s.Roots())
	if err := svc.keys.Archive.PutKeyHistory(ctx, next.ID, history); err != nil {
		return err
	}
	if err := svc.keys.MarkReplaced(ctx, s.Current, next); err != nil {
		return err
	}
	return svc.db.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		pinned, err := secretdb.PinnedKey(ctx, tx)
		if err == nil && pinned != next.ID { // another master may have found the history already
			err = secretdb.PinKey(ctx, tx, s.Pinned, next.ID)
		}
		if err != nil {
			return err
		}
		if err := secretdb.PutHistory(ctx, tx, next.ID, history); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionEncryptionKeyRotate, next.ID, "previous", s.Pinned)
	})
}

// stage returns the state, and first replaces a generated key unless an earlier attempt has done so.
func (svc *Service) stage(ctx context.Context) (s keyring.State, err error) {
	ring := svc.keys.Ring
	if err := cmp.Or(ring.Reload(), svc.keys.Recall(ctx)); err != nil {
		return s, err
	}
	if s, err = svc.keys.Use(ctx); err != nil || !ring.Generated() || s.Configured != s.Current {
		return s, err
	}
	if err := ring.Generate(s.Current); err != nil {
		return s, err
	}
	return svc.keys.Use(ctx)
}

// checkHolders fails if a running process lacks the next key. Those that share a generated key's directory
// get time to read it.
func (svc *Service) checkHolders(ctx context.Context, next *keyring.Root) error {
	if err := svc.holder.Step(ctx); err != nil {
		return err
	}
	remedy, deadline := configureBoth, time.Now()
	if svc.keys.Ring.Generated() {
		remedy, deadline = "give them this master's secrets/previous-encryption-key and secrets/encryption-key, and try again", deadline.Add(3*keyring.ReportInterval)
	}
	for {
		_, without, err := svc.processes(ctx, next.ID)
		if err != nil || len(without) == 0 {
			return err
		}
		if !time.Now().Before(deadline) {
			return &fault.Error{
				Code: fault.StateConflict, Message: "the new encryption key " + next.ID + " is missing from: " + strings.Join(without, ", "),
				Remedy: remedy + "; if those processes have ended, pass --force",
			}
		}
		if err := backoff.Sleep(ctx, keyring.ReportInterval/20); err != nil {
			return err
		}
	}
}
