// Package rotation replaces the installation's encryption key, and checks the secrets that it protects.
package rotation

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
)

// Service serves `paddock encryption-key`.
type Service struct {
	db     *masterdb.DB
	log    *slog.Logger
	keys   *masterkey.Keys
	egress *egress.Service
	holder *keyring.Holder

	rotating sync.Mutex // guards the files of a generated key
}

// New returns a Service. It does no I/O.
func New(keys *masterkey.Keys, secrets *egress.Service, log *slog.Logger) *Service {
	svc := &Service{db: keys.DB, log: log, keys: keys, egress: secrets}
	svc.holder = &keyring.Holder{Ring: keys.Ring, DB: keys.DB.Store, Log: log, Role: "master", Load: keys.Load, Scan: svc.scan}
	return svc
}

// Run checks and reports this master's key until ctx ends.
func (svc *Service) Run(ctx context.Context) { _ = svc.holder.Run(ctx) } // it logs its errors

// Routes returns the routes of the encryption key.
func (svc *Service) Routes() []httpapi.Route {
	return httpapi.Tagged("secrets",
		httpapi.Operator.Route("GET", roleapi.PathEncryptionKey, "Get the encryption key's ID, and the processes that have it.", httpapi.NoBody(svc.serveStatus)),
		httpapi.Operator.Route("POST", roleapi.PathRotateKey, "Switch to a new encryption key.", httpapi.JSON(httpapi.Strict, svc.serveRotate)),
		httpapi.Operator.Route("POST", roleapi.PathResetKey, "Give up a lost encryption key.", httpapi.JSON(httpapi.Strict, svc.serveReset)),
	)
}

func (svc *Service) serveStatus(r *http.Request) (client.EncryptionKeyStatus, error) {
	ctx := r.Context()
	var warnings []string
	if err := svc.holder.Step(ctx); err != nil {
		warnings = append(warnings, "this master failed to check its key and will retry: "+err.Error())
	}
	return store.Read(ctx, svc.db, func(tx *store.Tx) (resp client.EncryptionKeyStatus, _ error) {
		s, err := svc.keys.Ring.Read(ctx, tx)
		if err != nil {
			return resp, err
		}
		resp.Envelope, resp.KeyID = httpapi.OK(r, "", warnings...), s.Pinned
		if s.Current != nil && s.Configured != s.Current && s.Successor(s.Configured) == nil {
			resp.NextKeyID = s.Configured.ID
		}
		resp.Holders, err = keyring.Holders(ctx, tx)
		return resp, err
	})
}

func (svc *Service) scan(ctx context.Context, s keyring.State) ([]string, error) {
	if err := svc.keys.RepairArchive(ctx, s); err != nil && ctx.Err() == nil {
		svc.log.WarnContext(ctx, "failed to check the replaced encryption keys in the object store; will retry", logs.Err(err))
	}
	if newer := svc.keys.ReplacedBy(ctx, s); newer != "" {
		svc.log.ErrorContext(ctx, "wrong encryption key: it matches the database, but was rotated later; newer durable copies need the newest key",
			slog.String("key_id", s.Current.ID), slog.String("replaced_by", newer))
	}
	unreadable, err := svc.egress.Rekey(ctx, s)
	var names []string
	for _, secret := range unreadable {
		what := "certificate authority"
		if secret.Name != "" {
			what = "secret " + secret.Name
		}
		names = append(names, fmt.Sprintf("%s of tenant %s", what, svc.db.Operator.IDOfOwner(secret.Owner)))
	}
	return names, err
}

// processes names the running processes that have a key, and those that lack it.
func (svc *Service) processes(ctx context.Context, keyID string) (with, without []string, _ error) {
	holders, err := store.Read(ctx, svc.db, func(tx *store.Tx) ([]client.EncryptionKeyHolder, error) { return keyring.Holders(ctx, tx) })
	for _, h := range holders {
		if name := fmt.Sprintf("%s on %s (process %d)", h.Role, h.Machine, h.PID); slices.Contains(h.KeyIDs, keyID) {
			with = append(with, name)
		} else {
			without = append(without, name)
		}
	}
	return with, without, err
}
