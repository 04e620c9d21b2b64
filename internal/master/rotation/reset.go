package rotation

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
)

func (svc *Service) serveReset(r *http.Request, req client.EncryptionKeyResetRequest) (resp client.EncryptionKeyStatus, _ error) {
	ctx := r.Context()
	s, err := svc.checkLost(ctx)
	if err != nil {
		return resp, err
	}
	lost, err := svc.egress.Rekey(ctx, s)
	if err != nil {
		return resp, err
	}
	err = svc.db.Update(ctx, func(tx *store.Tx) error {
		copies, err := durabledb.CountEncrypted(ctx, tx)
		if err != nil {
			return err
		}
		if req.Confirm != s.Pinned {
			evicted, err := durabledb.Evicted(ctx, tx)
			if err != nil {
				return err
			}
			return &fault.Error{
				Code: fault.InvalidInput,
				Message: fmt.Sprintf("giving up key %s needs confirmation: it deletes secrets and certificate authorities (%d), and abandons durable copies (%d), model keys and Git credentials; "+
					"evicted sandboxes and their volumes (%d) have no other copy, and are lost",
					s.Pinned, len(lost), copies, len(evicted)),
				Remedy: "if no backup has the key, run `paddock encryption-key reset --confirm " + s.Pinned + "`",
			}
		}
		if err := secretdb.PinKey(ctx, tx, s.Pinned, s.Configured.ID); err != nil {
			return err
		}
		for _, secret := range lost {
			if err := secretdb.DeleteCiphertext(ctx, tx, secret); err != nil {
				return err
			}
		}
		if err := durabledb.MarkKeyLost(ctx, tx); err != nil {
			return err
		}
		return audit.Record(ctx, tx, audit.ActionEncryptionKeyReset, s.Configured.ID, "lost", s.Pinned, "secrets", strconv.Itoa(len(lost)), "copies", strconv.Itoa(copies))
	})
	if err != nil {
		return resp, err
	}
	return svc.serveStatus(r)
}

// checkLost fails if the current key can still be had: from the object store, or from a running process.
func (svc *Service) checkLost(ctx context.Context) (s keyring.State, err error) {
	if err := svc.keys.Recall(ctx); err != nil {
		return s, err
	}
	if s, err = svc.keys.Load(ctx); err != nil || s.Configured == nil {
		return s, cmp.Or(err, s.Err())
	}
	if s.Current != nil {
		return s, &fault.Error{
			Code: fault.StateConflict, Message: "the encryption key is not lost: this master has it",
			Remedy: "to replace it, use `paddock encryption-key rotate`; add unreadable models and Git credentials again",
		}
	}
	with, _, err := svc.processes(ctx, s.Pinned)
	if err == nil && len(with) > 0 {
		err = &fault.Error{
			Code: fault.StateConflict, Message: "encryption key " + s.Pinned + " is still held by: " + strings.Join(with, ", "),
			Remedy: "give this master that key; if those processes have ended, try again in 30 seconds",
		}
	}
	return s, err
}
