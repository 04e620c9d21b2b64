package secrets

import (
	"bytes"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestSecretOpensOnlyAsItWasSealed(t *testing.T) {
	derive := func(root config.Secret, purpose string) *Key {
		k, err := Derive(root, purpose)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	k := derive("root", "purpose")
	sealed := k.Seal("secret", "row")
	if got, ok := derive("root", "purpose").Open(sealed, "row"); !ok || got != "secret" {
		t.Errorf("got %q, %t", got, ok)
	}
	if bytes.Equal(sealed, k.Seal("secret", "row")) {
		t.Error("the nonce was reused")
	}
	fixed := k.SealDeterministic("secret", "row")
	if got, _ := k.Open(fixed, "row"); got != "secret" || !bytes.Equal(fixed, k.SealDeterministic("secret", "row")) || bytes.Equal(fixed[:12], k.SealDeterministic("ecret", "rows")[:12]) {
		t.Errorf("deterministic: got %q from %x", got, fixed)
	}
	for name, c := range map[string]struct {
		key     *Key
		sealed  []byte
		binding string
	}{
		"other root":    {derive("other", "purpose"), sealed, "row"},
		"other purpose": {derive("root", "other"), sealed, "row"},
		"other binding": {k, sealed, "other"},
		"truncated":     {k, sealed[:len(sealed)-1], "row"},
		"empty":         {k, nil, "row"},
	} {
		if got, ok := c.key.Open(c.sealed, c.binding); ok || got != "" {
			t.Errorf("%s: got %q, %t", name, got, ok)
		}
	}
}
