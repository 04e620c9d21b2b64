package verify

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/master/egress"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/tenant"
	"github.com/paddock-dev/paddock/internal/verification"
)

// secrets checks the encryption key, and then one tenant's secrets and authority in each batch.
func (svc Service) secrets() verification.Section {
	const from = ">=" // Begins a position, because the operator's owner is empty.
	list := func(ctx context.Context, position string) (checks []verification.Check, next string, _ error) {
		if position == "" {
			return []verification.Check{svc.checkKey}, from, nil
		}
		err := svc.DB.View(ctx, func(tx *store.Tx) error {
			keys, errKeys := svc.Keys.Ring.Read(ctx, tx)
			owners, err := secretdb.Owners(ctx, tx, strings.TrimPrefix(position, from), 2)
			if err = cmp.Or(errKeys, err); err != nil || len(owners) == 0 {
				return err
			}
			checks = nil
			next = ""
			if len(owners) > 1 {
				next = from + owners[1]
			}
			list, err := secretdb.Ciphertexts(ctx, tx, owners[0])
			for _, s := range list {
				checks = append(checks, func(ctx context.Context) *client.VerifyFinding { return svc.checkSecret(ctx, keys, s) })
			}
			return err
		})
		return checks, next, err
	}
	return verification.Section{Name: "secrets", List: list}
}

func (svc Service) checkKey(ctx context.Context) *client.VerifyFinding {
	s, err := svc.Keys.Load(ctx)
	f := client.VerifyFinding{Kind: "encryption key", ID: s.Pinned}
	if err == nil && s.Pinned != "" && s.Err() != nil {
		return verification.Found(f, client.VerifyAtRisk, s.Err(), fault.EncryptionKeyMismatch.Remedy)
	}
	if err = cmp.Or(err, svc.Keys.RepairArchive(ctx, s)); err != nil {
		return verification.Unchecked(f, err)
	}
	return nil
}

func (svc Service) checkSecret(ctx context.Context, keys keyring.State, s tenant.Secret) *client.VerifyFinding {
	if egress.Opens(keys.Known, s) {
		return nil
	}
	f := client.VerifyFinding{Kind: "secret", ID: s.Name, Tenant: svc.DB.TenantNamer(ctx)(s.Owner)}
	otherwise := "set the secret again"
	if s.Name == "" {
		f.Kind = "certificate authority"
		otherwise = "restore the database"
	}
	return verification.Found(f, client.VerifyAtRisk, errors.New("this master's encryption key does not open it"),
		"check `paddock encryption-key status`; if the key is right, "+otherwise)
}
