package server

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

func TestAPIKeyIsPrintedOnlyToATerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	clitest.Must(t, err)
	defer terminal.Close()
	null, err := os.Open(os.DevNull)
	clitest.Must(t, err)
	defer null.Close()
	p := &process{}
	p.cfg.Auth.APIKey = "e2b_secret"
	for stderr, want := range map[io.Writer]bool{terminal: true, null: false, io.Discard: false} {
		got := describeAPIKey(&cli.App{Stderr: stderr}, &datadir.Dir{Path: "/data"}, p)
		if strings.Contains(got, "e2b_secret") != want || !strings.Contains(got, "/data/secrets/api-key") {
			t.Errorf("to a terminal: %t: %s", want, got)
		}
	}
}
