package secretdb

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// WebhookPrefix precedes a webhook's ID in the name of its ciphertext. No secret's name has a colon.
const WebhookPrefix = "webhook:"

// Owners returns the tenants that have an authority, a secret or a webhook, in order, starting at from.
func Owners(ctx context.Context, tx *store.Tx, from string, limit int) ([]string, error) {
	return store.Collect(ctx, tx, store.ScanValue[string],
		`SELECT tenant_id FROM tenant_authority WHERE tenant_id >= ? UNION SELECT tenant_id FROM tenant_secret WHERE tenant_id >= ?
		UNION SELECT tenant_id FROM webhook WHERE tenant_id >= ? ORDER BY 1 LIMIT ?`, from, from, from, limit)
}

// Ciphertexts returns a tenant's encrypted values with their bindings. The one without a name is the key of
// its authority.
func Ciphertexts(ctx context.Context, tx *store.Tx, owner string) ([]tenant.Secret, error) {
	list, err := store.Collect(ctx, tx, func(r store.Scanner) (s tenant.Secret, err error) {
		var domains, headers string
		err = r.Scan(&s.Name, &domains, &headers, &s.Sealed)
		s.Owner, s.Domains, s.Headers = owner, strings.Fields(domains), strings.Fields(headers)
		return s, err
	}, `SELECT name, domains, headers, sealed FROM tenant_secret WHERE tenant_id = ? ORDER BY name`, owner)
	if err != nil {
		return nil, err
	}
	webhooks, err := store.Collect(ctx, tx, func(r store.Scanner) (s tenant.Secret, err error) {
		err = r.Scan(&s.Name, &s.Sealed)
		s.Owner, s.Name = owner, WebhookPrefix+s.Name
		return s, err
	}, `SELECT id, sealed FROM webhook WHERE tenant_id = ? AND LENGTH(sealed) > 0 ORDER BY id`, owner)
	if err != nil {
		return nil, err
	}
	list = append(list, webhooks...)
	a, err := GetAuthority(ctx, tx, owner)
	if a.SecretsVersion != 0 {
		list = append(list, tenant.Secret{Owner: owner, Sealed: a.SealedKey})
	}
	return list, err
}

// ReplaceCiphertext stores another encryption of one of Ciphertexts, unless that has changed.
func ReplaceCiphertext(ctx context.Context, tx *store.Tx, s tenant.Secret, sealed []byte) (err error) {
	if id, ok := strings.CutPrefix(s.Name, WebhookPrefix); ok {
		_, err = tx.Exec(ctx, `UPDATE webhook SET sealed = ? WHERE id = ? AND sealed = ?`, sealed, id, s.Sealed)
		return err
	}
	if s.Name == "" {
		_, err = tx.Exec(ctx, `UPDATE tenant_authority SET sealed_key = ? WHERE tenant_id = ? AND sealed_key = ?`, sealed, s.Owner, s.Sealed)
	} else {
		_, err = tx.Exec(ctx, `UPDATE tenant_secret SET sealed = ? WHERE tenant_id = ? AND name = ? AND sealed = ?`, sealed, s.Owner, s.Name, s.Sealed)
	}
	return err
}

// DeleteCiphertext removes the row of one of Ciphertexts, unless that has changed.
func DeleteCiphertext(ctx context.Context, tx *store.Tx, s tenant.Secret) (err error) {
	if strings.HasPrefix(s.Name, WebhookPrefix) { // the webhook stays, and needs a new secret
		return ReplaceCiphertext(ctx, tx, s, []byte{})
	}
	if s.Name == "" {
		_, err = tx.Exec(ctx, `DELETE FROM tenant_authority WHERE tenant_id = ? AND sealed_key = ?`, s.Owner, s.Sealed)
	} else {
		_, err = tx.Exec(ctx, `DELETE FROM tenant_secret WHERE tenant_id = ? AND name = ? AND sealed = ?`, s.Owner, s.Name, s.Sealed)
	}
	return err
}
