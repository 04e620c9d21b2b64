// Package scale fills an installation with rows, saved state and simulated hosts that agree with each other. Its
// statements fit the schema of version 0.4.0 too, so the result can be upgraded.
package scale

import (
	"fmt"
	"slices"
	"strconv"
)

// Size is what an installation holds.
type Size struct {
	Hosts             int
	Running, Sleeping int // every sleeping sandbox is in an idle pause, and durable
	Templates         int
	Cached            int // of the templates, on each host
	Queued            int // jobs
	History           int // rows of each table of past events
}

// Full is the size of bench/scale.
var Full = Size{Hosts: 200, Running: 20_000, Sleeping: 200_000, Templates: 20_000, Cached: 300, Queued: 10_000, History: 1_000_000}

// Part returns an n-th of s, on the same hosts.
func (s Size) Part(n int) Size {
	return Size{s.Hosts, s.Running / n, s.Sleeping / n, s.Templates / n, s.Cached / n, s.Queued / n, s.History / n}
}

const (
	// Sandboxes use the first popular templates, which every host has.
	popular = 10
	// Rows go to tenants by their number modulo tenantShares. The first tenant gets all but one share for each other.
	tenants      = 4
	tenantShares = 7

	idBase, idEnd = 10_000_000_000, "000000000000"
)

// ID returns the ID of the object with a prefix and a number.
func ID(prefix string, i int) string { return prefix + "0" + strconv.Itoa(idBase+i) + idEnd }

// idSQL is ID for a number in SQL.
func idSQL(prefix, number string) string {
	return fmt.Sprintf("CONCAT('%s0', %d + %s, '%s')", prefix, idBase, number, idEnd)
}

// TenantOf returns the index of the tenant that owns the object with a number.
func TenantOf(i int) int { return max(0, i%tenantShares-(tenantShares-tenants)) }

// cachedTemplate returns the number of the k-th template on a host.
func (s Size) cachedTemplate(host, k int) int {
	if k < popular {
		return k
	}
	return popular + (host*s.Cached+k)%(s.Templates-popular)
}

// Artifacts returns those of a host.
func (s Size) Artifacts(host int) (ids []string) {
	for k := range s.Cached {
		ids = append(ids, ID("rfs-", s.cachedTemplate(host, k)))
	}
	slices.Sort(ids)
	return ids
}
