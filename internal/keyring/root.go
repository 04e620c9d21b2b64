// Package keyring tracks the installation's root encryption keys for a master or a cloud process.
//
// The database names the current key. Data keys are derived from a root and never stored, so no restore
// can lose one. A rotation seals the replaced roots with the new one; that list is the new key's history.
package keyring

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

// Root is one value of workspace_api.encryption_key.
type Root struct {
	ID            string
	Master, Vault *secrets.Key // of the master and of the cloud role

	history *secrets.Key
	text    config.Secret
}

// newRoot derives a root's keys. Stored data depends on their purposes.
func newRoot(text config.Secret) (*Root, error) {
	master, errMaster := secrets.Derive(text, "paddock master")
	vault, errVault := secrets.Derive(text, "paddock stored secrets")
	history, errHistory := secrets.Derive(text, "paddock key history")
	if err := errors.Join(errMaster, errVault, errHistory); err != nil {
		return nil, err
	}
	return &Root{ID: master.ID(), Master: master, Vault: vault, history: history, text: text}, nil
}

// SealHistory encrypts the roots that r replaces, of which the installation's original must be the last.
func (r *Root) SealHistory(replaced []*Root) []byte {
	var texts []string
	for i, old := range replaced {
		if old != r && !slices.Contains(replaced[i+1:], old) {
			texts = append(texts, hex.EncodeToString([]byte(old.text.Reveal())))
		}
	}
	return r.history.Seal(strings.Join(texts, " "), r.ID)
}

// openHistory returns nil if sealed is damaged or another key's.
func (r *Root) openHistory(sealed []byte) (texts []config.Secret) {
	plain, _ := r.history.Open(sealed, r.ID)
	for field := range strings.FieldsSeq(plain) {
		text, _ := hex.DecodeString(field) // authenticated
		texts = append(texts, config.Secret(text))
	}
	return texts
}
