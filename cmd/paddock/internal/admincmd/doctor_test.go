package admincmd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

func TestCheckAmount(t *testing.T) {
	for _, c := range []struct {
		have int64
		err  error
		word string
	}{
		{5 << 30, nil, "ok"},
		{5<<30 - 1, nil, "note"},
		{1 << 30, nil, "note"},
		{1<<30 - 1, nil, "FAILED"},
		{0, nil, "FAILED"},
		{5 << 30, errors.New("unreadable"), "FAILED"},
	} {
		f := checkAmount("disk", "free", c.have, c.err, 1<<30, 5<<30, "make room")
		if f.status() != c.word || (f.Remedy == "") != f.OK || f.Detail == "" {
			t.Errorf("%d, %v: %+v, want %s", c.have, c.err, f, c.word)
		}
	}
}

// A port is free, held by Paddock, or held by another process, which is then named.
func TestPorts(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	defer l.Close()
	dir, addr := t.TempDir(), l.Addr().String()
	f := checkPort(t.Context(), dir, "master", "master.listen", addr)
	if f.OK || !strings.Contains(f.Detail, fmt.Sprintf("process %d", os.Getpid())) || !strings.Contains(f.Remedy, "master.listen") {
		t.Errorf("somebody's: %+v", f)
	}
	d, err := datadir.Open(dir)
	clitest.Must(t, err)
	release, err := d.Lock("master")
	clitest.Must(t, err)
	if f := checkPort(t.Context(), dir, "master", "master.listen", addr); !f.OK || !strings.Contains(f.Detail, "paddock itself") {
		t.Errorf("ours: %+v", f)
	}
	if f := checkPort(t.Context(), dir, "cubelet", "cubelet.listen", addr); f.OK {
		t.Errorf("another role's: %+v", f)
	}
	clitest.Must(t, release())
	clitest.Must(t, l.Close())
	if f := checkPort(t.Context(), dir, "master", "master.listen", addr); !f.OK || !strings.Contains(f.Detail, "free") {
		t.Errorf("free: %+v", f)
	}
	if f := checkPort(t.Context(), dir, "master", "master.listen", "nonsense"); f.OK || f.Remedy == "" {
		t.Errorf("no address: %+v", f)
	}
}

func TestEveryFailureHasARemedy(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	a := &cli.App{DataDir: "/proc/nothing", ConfigFile: "/nonexistent.yaml"}
	list, failed := runChecks(t.Context(), a), 0
	for _, f := range list {
		if f.Detail == "" || f.OK != (f.Remedy == "") {
			t.Errorf("%+v", f)
		}
		if !f.OK && f.Needed {
			failed++
		}
	}
	if failed < 5 { // configuration, packet filter, runtime, guest, data directory
		t.Errorf("%d of %d failed: %+v", failed, len(list), list)
	}
}
