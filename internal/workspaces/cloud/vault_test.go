package cloud

import (
	"encoding/hex"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// Version 0.2.0 produced these values.
func TestReleasedSecretOpens(t *testing.T) {
	v, err := NewVault("a secret of the released server")
	if err != nil {
		t.Fatal(err)
	}
	data, err := hex.DecodeString("cef99609a7ddddf46fe54487def7640453ec0c457a6796f3d1ef8f539fad6bc3e4c18da58a")
	if err != nil {
		t.Fatal(err)
	}
	m := &workspace.Model{}
	m.Tenant, m.Name, m.URL = "t", "m", "https://model.example"
	if got, err := openWith(v.Ring.Configured(), workspace.Sealed{KeyID: "da5d2ab0b0a3fece", Data: data}, modelPurpose(m)); err != nil || got != "model key" {
		t.Errorf("got %q, %v", got.Reveal(), err)
	}
	if got := hex.EncodeToString(secretFingerprint(v.Ring.Configured()[0], "model key")); got != "ea69d6c6fbfdb48fdaebe0e3c6ba2df95d09239e146847035f40563e70439f8b" {
		t.Errorf("fingerprint %s", got)
	}
}
