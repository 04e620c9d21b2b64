package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Vault encrypts model keys, Git credentials and runs' MCP servers. A nil Vault stores no secrets.
type Vault struct {
	Ring *keyring.Ring

	opensNothing  atomic.Bool                  // the last scan found secrets, and could read none
	mcpSealedWith atomic.Pointer[keyring.Root] // see resealMCP
}

// NewVault returns a Vault with one key, which is random text.
func NewVault(key config.Secret) (*Vault, error) {
	ring, err := keyring.New(key, "")
	return &Vault{Ring: ring}, err
}

// purpose is a secret's additional authenticated data. It makes the ciphertext useless in another tenant's
// row, under another name, or with another destination.
type purpose struct {
	kind string
	workspace.RegistryEntry
	destination string
}

func modelPurpose(m *workspace.Model) purpose {
	return purpose{"model", m.RegistryEntry, cmp.Or(m.BaseURL, m.URL)}
}

func credentialPurpose(c *workspace.Credential) purpose {
	return purpose{"credential", c.RegistryEntry, c.Host}
}

func (p purpose) binding() string {
	return fmt.Sprintf("%s\x00%s\x00%s\x00%s", p.kind, p.Tenant, p.Name, p.destination)
}

func (t *txn) vaultKeys(ctx context.Context) (keyring.State, error) {
	if t.s.Vault == nil {
		return keyring.State{}, nil
	}
	return t.s.Vault.Ring.Read(ctx, t.tx)
}

// sealingKey returns the key for new secrets.
func (t *txn) sealingKey(ctx context.Context, p purpose) (*secrets.Key, error) {
	keys, err := t.vaultKeys(ctx)
	switch {
	case err != nil:
		return nil, err
	case keys.Own == nil:
		return nil, fault.New(fault.Unsupported, "this server has no encryption key for the secret of %s %s", p.kind, p.Name)
	case keys.Current == nil && (keys.Rotated() || t.s.Vault.opensNothing.Load()):
		return nil, keys.Err()
	}
	return cmp.Or(keys.Current, keys.Own).Vault, nil // until a rotation, the cloud role's key may differ from the masters'
}

func (t *txn) sealSecret(ctx context.Context, secret config.Secret, p purpose) (none workspace.Sealed, _ error) {
	if secret == "" {
		return none, nil
	}
	key, err := t.sealingKey(ctx, p)
	if err != nil {
		return none, err
	}
	return workspace.Sealed{KeyID: key.ID(), Data: key.Seal(secret.Reveal(), p.binding())}, nil
}

func (t *txn) openSecret(ctx context.Context, s workspace.Sealed, p purpose) (config.Secret, error) {
	if s.KeyID == "" {
		return "", nil
	}
	if v := t.s.Vault; v != nil { // the usual case needs no query
		if secret, err := openWith(v.Ring.Configured(), s, p); err == nil {
			return secret, nil
		}
	}
	keys, err := t.vaultKeys(ctx)
	if err != nil {
		return "", err
	}
	return openWith(keys.Known, s, p)
}

func openWith(roots []*keyring.Root, s workspace.Sealed, p purpose) (config.Secret, error) {
	i := slices.IndexFunc(roots, func(r *keyring.Root) bool { return r.Vault.ID() == s.KeyID })
	if i < 0 {
		return "", fault.New(fault.SecretUnreadable, "the secret of %s %s was encrypted with another key than this server's", p.kind, p.Name)
	}
	secret, ok := roots[i].Vault.Open(s.Data, p.binding())
	if !ok {
		return "", fault.New(fault.SecretUnreadable, "the stored secret of %s %s is damaged", p.kind, p.Name)
	}
	return config.Secret(secret), nil
}

// secretFingerprint identifies a secret in idempotency records. It is keyed, so that a reader of the
// database cannot test guesses.
func secretFingerprint(root *keyring.Root, secret config.Secret) []byte {
	if root == nil {
		return nil
	}
	return root.Vault.MAC(secret.Reveal())
}

// withFingerprint calls once with a secret's fingerprint. After a conflict it tries the other keys, because
// the first attempt of the request may have preceded a rotation.
func (t *txn) withFingerprint(ctx context.Context, secret config.Secret, once func(fingerprint []byte) error) error {
	keys, err := t.vaultKeys(ctx)
	if err != nil {
		return err
	}
	for _, root := range append([]*keyring.Root{cmp.Or(keys.Current, keys.Own)}, keys.Known...) {
		if err = once(secretFingerprint(root, secret)); !errors.Is(err, fault.SubmissionConflict) {
			break
		}
	}
	return err
}
