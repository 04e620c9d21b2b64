package master

import (
	"testing"

	"google.golang.org/grpc/connectivity"

	"github.com/paddock-dev/paddock/internal/host"
)

func TestAStaleListClosesNoNewConnection(t *testing.T) {
	var late host.Facts
	late.IP, late.GRPCPort = "127.0.0.1", 1
	d := newDialer("")
	if _, err := d.to(late); err != nil {
		t.Fatal(err)
	}
	conn := d.conns[address(late)]
	for sweep, closed := range []bool{false, true} {
		if err := d.keep(nil); err != nil || closed != (conn.GetState() == connectivity.Shutdown) {
			t.Fatalf("after sweep %d it is %s: %v", sweep, conn.GetState(), err)
		}
	}
}
