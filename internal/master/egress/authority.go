package egress

import (
	"cmp"
	"context"
	"crypto/x509/pkix"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/masterkey"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Stored ciphertexts depend on the purpose and on the bindings.
const keyPurpose, authorityBinding = "paddock egress secrets", "authority"

func secretBinding(s tenant.Secret) string {
	return "secret " + s.Name + " " + strings.Join(s.Domains, " ") + ":" + strings.Join(s.Headers, " ")
}

func literalBinding(r client.InjectRule) string { return "literal " + netpolicy.Rule(r).Scope() }

// authorityYears is long because programs in saved sandboxes have loaded the certificate.
const authorityYears = 30

var errTenantDeleted error = fault.New(fault.TenantNotFound, "the tenant was deleted")

// tenantKeys returns the keys of a tenant's secrets, and creates its certificate authority if it has none.
func (svc *Service) tenantKeys(ctx context.Context, owner string) (masterkey.Set, error) {
	keys, err := svc.Keys.For(ctx, keyPurpose, owner)
	if err != nil {
		return nil, err
	}
	exists := func(tx *store.Tx) (bool, error) {
		a, err := secretdb.GetAuthority(ctx, tx, owner)
		return a.SecretsVersion != 0, err
	}
	if ok, err := store.Read(ctx, svc.DB, exists); ok || err != nil {
		return keys, err
	}
	return keys, svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := tenantdb.Lock(ctx, tx, tenant.ID(owner)); err != nil {
			return err
		}
		if t, err := svc.DB.TenantOf(ctx, tx, owner); err != nil || t.Deleted {
			return cmp.Or(err, errTenantDeleted)
		}
		if ok, err := exists(tx); ok || err != nil {
			return err
		}
		// Trust stores find a CA by its subject, so each tenant's differs.
		subject := pkix.Name{Organization: []string{"Paddock"}, CommonName: "Paddock egress CA " + keys[0].ID()}
		certificate, private, err := certs.NewAuthority(subject, tx.Now.AddDate(-1, 0, 0), tx.Now.AddDate(authorityYears, 0, 0))
		if err != nil {
			return err
		}
		return secretdb.AddAuthority(ctx, tx, owner, certificate, keys[0].Seal(string(private), authorityBinding))
	})
}
