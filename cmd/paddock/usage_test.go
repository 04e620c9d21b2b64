package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestUsageCommand(t *testing.T) {
	const report = `{"from":"F","to":"T","data":[{"tenant":"acme","sandbox_seconds":90,"cpu_seconds":45,"memory_gib_seconds":22.5,"disk_gib_seconds":180,
		"current":{"sandboxes":2,"cpu_millis":1500,"memory_bytes":536870912},"quota":{"sandboxes":20,"cpu_millis":16000}}]}`
	x := against(t, http.StatusOK, report, "", "usage", "acme", "--from", "2026-03-01", "--to", "2026-04-01T02:00:00+02:00")
	if want := "from=2026-03-01T00%3A00%3A00Z&tenant=acme&to=2026-04-01T00%3A00%3A00Z"; !strings.Contains(x.sent, want) {
		t.Errorf("sent %q, want %q", x.sent, want)
	}
	for _, want := range []string{"From F to T", "acme 90.0 45.0 22.5 180.0", "acme 2/20 1.5/16 512/- 0/-"} {
		if !strings.Contains(strings.Join(strings.Fields(x.stdout), " "), want) {
			t.Errorf("%q is missing from:\n%s%s", want, x.stdout, x.stderr)
		}
	}
	if x := against(t, http.StatusOK, report, "", "usage", "--from", "yesterday"); x.code == 0 || x.sent != "" || !strings.Contains(x.stderr, "--from") {
		t.Errorf("a bad time: %+v", x)
	}
}

func TestListsNameTenantsOnlyIfThereAreSeveral(t *testing.T) {
	for _, kind := range []string{"sandbox", "snapshot", "volume"} {
		for second, want := range map[string]bool{"acme": false, "other": true} {
			x := against(t, http.StatusOK, `{"data":[{"tenant":"acme"},{"tenant":"`+second+`"}]}`, "", kind, "list")
			if x.code != 0 || strings.Contains(x.stdout, "TENANT\n") != want || strings.Contains(x.stdout, "acme\n") != want {
				t.Errorf("%s list of acme and %s: %+v", kind, second, x)
			}
		}
	}
}
