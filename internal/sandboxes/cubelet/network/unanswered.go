package network

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
)

// LostQueries reports whether a DNS query from n found no resolver, before or after Open.
// The rules note that themselves, because they outlast the cubelet.
func (p *Pool) LostQueries(n Network) bool {
	link, err := netlink.LinkByName(p.link(n.Slot))
	return err == nil && slices.Contains(slices.Concat(p.unansweredBefore, p.unanswered()), link.Attrs().Index)
}

// unanswered returns the indexes of the links in the set of that name.
func (p *Pool) unanswered() (links []int) {
	set := &nftables.Set{Table: &nftables.Table{Family: nftables.TableFamilyINet, Name: p.table()}, Name: "unanswered"}
	elements, _ := new(nftables.Conn).GetSetElements(set) // a machine that has just started has no set
	for _, e := range elements {
		links = append(links, int(binary.NativeEndian.Uint32(e.Key)))
	}
	return links
}
