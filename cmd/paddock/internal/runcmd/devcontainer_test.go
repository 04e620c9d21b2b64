package runcmd

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// --from can choose a run to resume. Its repository is not the one in the current directory.
func TestResumedRunReadsNoDevcontainer(t *testing.T) {
	t.Chdir(t.TempDir())
	var stderr strings.Builder
	s := session{App: &cli.App{Stderr: &stderr}}
	err := s.prepareSource(t.Context(), configFlags{devcontainer: standardLocations}, &workspaces.RunRequest{Resume: "no-such-run"})
	if !errors.Is(err, fault.NotFound) || !strings.Contains(stderr.String(), "--devcontainer is ignored") {
		t.Errorf("got %v and %q, want a warning and the lookup of the run", err, stderr.String())
	}
}
