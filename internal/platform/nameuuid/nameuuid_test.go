package nameuuid

import "testing"

// Databases and E2B's clients have stored such UUIDs. The expected ones are from Python's uuid.uuid5.
func TestKnownNames(t *testing.T) {
	if got := New(URL, "paddock:tenant:acme").String(); got != "ed1a2fa1-d41a-5958-b14d-86b220110168" {
		t.Errorf("a tenant's UUID is %s", got)
	}
	if got := New(OID, "tpl-0123").String(); got != "e0906385-bdc3-5997-9b25-34f5e11ba4f4" {
		t.Errorf("a template's UUID is %s", got)
	}
}
