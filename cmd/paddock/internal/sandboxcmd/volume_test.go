package sandboxcmd

import (
	"errors"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestVolumeFlag(t *testing.T) {
	got, err := parseVolumeFlags([]string{"data:/data", "b.1:/a,b", "c@copy-1:/c:ro"})
	if want := []client.NamedVolumeMount{{Name: "data", Path: "/data"}, {Name: "b.1", Path: "/a,b"}, {Name: "c", Path: "/c", ReadOnly: true, Version: "copy-1"}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for _, value := range []string{"", "data", "data:/data:z", "data@copy-1:/data", "data@:/data:ro", "/srv:/data", ".:/data", "data:/\xff"} {
		if _, err := parseVolumeFlags([]string{value}); !errors.Is(err, fault.InvalidInput) {
			t.Errorf("%q: %v", value, err)
		}
	}
}
