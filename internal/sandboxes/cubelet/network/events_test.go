package network

import (
	"bytes"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func FuzzLoggedPacket(f *testing.F) {
	query := append(make([]byte, ipHeader+udpHeader+dnsHeader), "\x01a\x04test\x00\x00\x01\x00\x01"...)
	query[0], query[9] = plainIPv4, 17
	for size := range len(query) + 1 {
		f.Add(query[:size])
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		if e, ok := parsePacket(packet); ok && !e.To.IsValid() {
			t.Errorf("no destination: %+v", e)
		}
		if name, ok := queriedName(packet); ok {
			if again, _ := netpolicy.ParseDomain(string(name)); again != name {
				t.Errorf("%q is no domain", name)
			}
		}
		if reply := portUnreachable(packet); reply != nil && !bytes.Equal(reply[16:20], packet[12:16]) {
			t.Errorf("the reply does not go to the sender: %x", reply)
		}
	})
}
