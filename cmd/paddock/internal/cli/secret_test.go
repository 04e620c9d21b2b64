package cli

import (
	"strings"
	"testing"
)

func TestQuotedSecretIsKeptWithAWarning(t *testing.T) {
	for secret, warns := range map[string]bool{`"hunter2"`: true, `'hunter2'`: true, `hunter2"`: false} {
		var stderr strings.Builder
		a := &App{Stdin: strings.NewReader(secret + "\n"), Stderr: &stderr}
		got, err := a.ReadSecret(t.Context(), "signing secret")
		a.Stdin = strings.NewReader(secret + "\n")
		password, errPassword := a.ReadPassword()
		if got != secret || password != secret || err != nil || errPassword != nil {
			t.Errorf("%s: got %s and %s: %v, %v", secret, got, password, err, errPassword)
		}
		if (strings.Count(stderr.String(), "quotes") == 2) != warns || strings.Contains(stderr.String(), "hunter2") {
			t.Errorf("%s: the warnings are %q", secret, stderr.String())
		}
	}
}
