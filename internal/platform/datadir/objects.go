package datadir

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// ObjectSigningKey returns the key that signs links to the object directory, and creates it if it
// is missing.
func (d *Dir) ObjectSigningKey() (string, error) {
	const file = "object-signing-key"
	key, err := d.secret(file, readKey, func() string { return id.Secret("", 32) })
	if err != nil {
		return "", fault.Wrap(fault.DataDirUnusable, err, "secret %s", file)
	}
	return key, nil
}
