package network

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

const (
	maxAllowed = 512  // records per sandbox, and as many with a port
	maxDenied  = 4096 // records per sandbox; its queries do not add to them
	perMessage = 512  // set elements; a netlink attribute holds less than 64 KiB
)

// record is one resolved address of a name.
type record struct {
	Name  netpolicy.Domain `json:"name"`
	IP    netip.Addr       `json:"ip"`
	Port  uint16           `json:"port,omitempty"`
	Until time.Time        `json:"until"`
}

// resolved holds the addresses that a policy's names resolved to, oldest first. Its slices are
// copy-on-write.
type resolved struct {
	Allowed []record `json:"allowed,omitempty"`
	Denied  []record `json:"denied,omitempty"`
	Ports   []record `json:"ports,omitempty"`
	// Restricted has the addresses that the sandbox got for denied names with an allowed port. They
	// are not in Denied, so that its queries cannot evict those records.
	Restricted []record `json:"restricted,omitempty"`
}

// blocked returns the records of the denied set.
func (l resolved) blocked() []record { return slices.Concat(l.Denied, l.Restricted) }

func without(list []record, drop func(record) bool) []record {
	return slices.DeleteFunc(slices.Clone(list), drop)
}

// validUnder returns the records that are still valid under policy.
func (l resolved) validUnder(policy Policy, now time.Time) resolved {
	return resolved{
		Allowed:    without(l.Allowed, func(r record) bool { return !policy.ListsName(r.Name) || !r.Until.After(now) }),
		Ports:      without(l.Ports, func(r record) bool { return !slices.Contains(policy.PortsOf(r.Name), r.Port) || !r.Until.After(now) }),
		Denied:     without(l.Denied, func(r record) bool { return !slices.Contains(policy.DenyNames, r.Name) || !policy.Denies(r.Name) }),
		Restricted: without(l.Restricted, func(r record) bool { return len(policy.PortsOf(r.Name)) == 0 || !policy.Denies(r.Name) }),
	}
}

// validUntil reports whether list has a record of name for each of ips that is valid until the given time.
func validUntil(list []record, name netpolicy.Domain, port uint16, ips []netip.Addr, until time.Time) bool {
	for _, ip := range ips {
		if !slices.ContainsFunc(list, func(r record) bool { return r.IP == ip && r.Name == name && r.Port == port && !r.Until.Before(until) }) {
			return false
		}
	}
	return true
}

// renew returns list with the ips of name as its newest records, valid at least until the given time. It
// evicts the oldest records beyond limit.
func renew(list []record, name netpolicy.Domain, port uint16, ips []netip.Addr, until time.Time, limit int) []record {
	list = slices.Clone(list)
	for _, ip := range ips {
		next := record{Name: name, IP: ip, Port: port, Until: until}
		if i := slices.IndexFunc(list, func(r record) bool { return r.IP == ip && r.Name == name && r.Port == port }); i >= 0 {
			if list[i].Until.After(until) {
				next = list[i] // another process may have cached the earlier answer
			}
			list = slices.Delete(list, i, i+1)
		}
		list = append(list, next)
	}
	return list[max(0, len(list)-limit):]
}

// readResolved reads a state file. A missing or corrupt file yields no records, and the names are resolved
// again.
func readResolved(path string) (l resolved) {
	if b, err := os.ReadFile(path); err != nil || json.Unmarshal(b, &l) != nil {
		return resolved{}
	}
	return l
}

// write does not sync: the file must outlive the process, not the machine.
func (l resolved) write(path string) error {
	b, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", b, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// addressSets are the nftables sets of one sandbox. They are written over
// netlink, so that a sandbox's queries never make its host start a process.
//
// All always contain the sandbox's own address, which it can never send to. The rules use it to detect a
// flushed set, and it makes every write a change, as tableWatch.transaction requires.
type addressSets struct {
	allowed, denied, ports *nftables.Set
	own                    netip.Addr
	watch                  *tableWatch
}

func (p *Pool) addressSets(slot int) addressSets {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: p.table()}
	return addressSets{
		own: p.address(slot), watch: p.watch,
		// The kernel expires allowed addresses and keeps denied ones, so both sets stay safe without a
		// cubelet.
		allowed: &nftables.Set{Table: table, ID: 1, Name: chainOf(slot) + "_allowed", KeyType: nftables.TypeIPAddr, HasTimeout: true},
		ports:   &nftables.Set{Table: table, ID: 3, Name: chainOf(slot) + "_ports", KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService), HasTimeout: true},
		denied:  &nftables.Set{Table: table, ID: 2, Name: chainOf(slot) + "_denied", KeyType: nftables.TypeIPAddr},
	}
}

func (s addressSets) create(l resolved) error {
	return s.transact(func(c *nftables.Conn) error {
		return errors.Join(c.AddSet(s.allowed, nil), c.AddSet(s.denied, nil), c.AddSet(s.ports, nil),
			s.fill(c, s.allowed, l.Allowed), s.fill(c, s.denied, l.blocked()), s.fill(c, s.ports, l.Ports))
	})
}

// script returns the nft commands equivalent to create.
func (s addressSets) script(l resolved) string {
	allowed, denied, ports := []string{s.own.String()}, []string{s.own.String()}, []string{s.own.String() + " . 0"}
	for to, left := range s.lifetimes(l.Allowed) {
		allowed = append(allowed, fmt.Sprintf("%s timeout %ds", to.Addr(), left/time.Second))
	}
	for to := range s.lifetimes(l.blocked()) {
		denied = append(denied, to.Addr().String())
	}
	for to, left := range s.lifetimes(l.Ports) {
		ports = append(ports, fmt.Sprintf("%s . %d timeout %ds", to.Addr(), to.Port(), left/time.Second))
	}
	add := func(set *nftables.Set, kind string, elements []string) string {
		return fmt.Sprintf("add set inet %s %s { type %s; elements = { %s }; }\n", set.Table.Name, set.Name, kind, strings.Join(elements, ", "))
	}
	return add(s.allowed, "ipv4_addr; flags timeout", allowed) + add(s.denied, "ipv4_addr", denied) + add(s.ports, "ipv4_addr . inet_service; flags timeout", ports)
}

func (s addressSets) remove() error {
	err := s.transact(func(c *nftables.Conn) error {
		c.DelSet(s.allowed)
		c.DelSet(s.denied)
		c.DelSet(s.ports)
		return nil
	})
	return ignore.Error(err, unix.ENOENT)
}

// change updates the sets from before to next, which must differ, in one transaction.
func (s addressSets) change(before, next resolved) error {
	return s.transact(func(c *nftables.Conn) (err error) {
		if !slices.Equal(before.Allowed, next.Allowed) {
			err = s.fill(c, s.allowed, next.Allowed)
		}
		if err == nil && !slices.Equal(before.blocked(), next.blocked()) {
			err = s.fill(c, s.denied, next.blocked())
		}
		if err == nil && !slices.Equal(before.Ports, next.Ports) {
			err = s.fill(c, s.ports, next.Ports)
		}
		return err
	})
}

// lifetimes returns how long each address in records stays valid.
func (s addressSets) lifetimes(records []record) map[netip.AddrPort]time.Duration {
	left := map[netip.AddrPort]time.Duration{}
	for _, r := range records {
		to := netip.AddrPortFrom(r.IP, r.Port)
		left[to] = max(left[to], time.Until(r.Until), time.Second) // 0 would mean forever
	}
	delete(left, netip.AddrPortFrom(s.own, 0))
	return left
}

// fill rewrites the whole set, because older kernels cannot extend an element's timeout.
func (s addressSets) fill(c *nftables.Conn, set *nftables.Set, records []record) error {
	key := func(ip netip.Addr, port uint16) []byte {
		if set == s.ports { // each part of a key is padded to four bytes
			return append(binary.BigEndian.AppendUint16(ip.AsSlice(), port), 0, 0)
		}
		return ip.AsSlice()
	}
	elements := []nftables.SetElement{{Key: key(s.own, 0)}}
	for to, d := range s.lifetimes(records) {
		elements = append(elements, nftables.SetElement{Key: key(to.Addr(), to.Port()), Timeout: d})
	}
	c.FlushSet(set)
	for part := range slices.Chunk(elements, perMessage) {
		if err := c.SetAddElements(set, part); err != nil {
			return err
		}
	}
	return nil
}

func (s addressSets) transact(do func(*nftables.Conn) error) error {
	c, err := nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error { return c.SetDeadline(time.Now().Add(ruleUpdateTimeout)) }))
	if err == nil {
		err = do(c)
	}
	if err == nil {
		err = s.watch.transaction(c.Flush)
	}
	if err != nil {
		return fmt.Errorf("nftables sets of resolved addresses: %w", err)
	}
	return nil
}
