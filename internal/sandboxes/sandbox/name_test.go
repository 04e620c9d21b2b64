package sandbox_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

func TestNamesAndIDsCannotBeConfused(t *testing.T) {
	t.Parallel()
	const id = "i0123456789abcdef01234567"
	for want, texts := range map[string][]string{
		"name": {
			"a", "7", "dev", "db-1", "ide", "cafe", "abcdef0", "snap", "pr--12", strings.Repeat("x", 63),
			"5f0c1a52-3b7e-4c1d-9a66-0d2f8e7b4c10", strings.Repeat("ab", 20),
		},
		"id":  {id},
		"end": {id[1:], id[17:], "deadbeef", "20270102"},
		"nothing": {
			"", "Dev", "-dev", "dev-", "a.b", "a_b", "a b", "a/b", "a:b", "a@b", "dev\n", "dév", "%", strings.Repeat("x", 64),
			id[:24], id[:9], "DEADBEEF", "snap-1",
		},
	} {
		for _, text := range texts {
			for kind, is := range map[string]bool{
				"name": sandbox.CheckName(text) == nil, "id": sandbox.CheckID(text) == nil, "end": sandbox.IsIDEnd(text),
				"nothing": errors.Is(sandbox.CheckReference(text), fault.InvalidInput),
			} {
				if is != (kind == want) {
					t.Errorf("%q: is %s: %t; want only %s", text, kind, is, want)
				}
			}
		}
	}
}
