package config_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestWarmMinimumsAreChecked(t *testing.T) {
	for value, want := range map[string]string{"a=8,b=8": "", "a": "TEMPLATE=COUNT", "=1": "TEMPLATE=COUNT", "a=9,b=8": "max_total"} {
		_, _, err := config.Load(config.LoadOptions{Environ: []string{"PADDOCK_WARM_TEMPLATES=" + value}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}
