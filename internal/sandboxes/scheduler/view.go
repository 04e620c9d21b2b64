package scheduler

import (
	"maps"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// View is an immutable snapshot of the fleet. An update returns a new View that shares the unchanged data.
//
// A host occupies one lane of one page for as long as it is in the fleet. Each attribute (type, artifact,
// label) is indexed as a set of lanes.
type View struct {
	gen     uint64
	pages   []*page
	roster  *roster
	tags    pmap[tag, *set]
	domains pmap[string, *domain]
	builtAt time.Time
	oldest  [4]int64 // minimum of page.oldest over all pages
}

// roster maps hosts to lanes. Views that share a roster have the same lanes.
type roster struct {
	index   pmap[host.ID, int32]
	vacated []int32 // lanes of hosts that left
	lanes   int32
	hosts   int
}

type tagKind uint8

const (
	tagType tagKind = iota
	tagDriver
	tagArtifact
	tagLabel     // key and value
	tagKey       // has the label, whatever its value
	tagVolumes   // can mount volumes with this driver; empty: with its default driver
	tagPause     // The value is a driver that can pause.
	tagReaders   // The value is a driver that can mount read-only volumes.
	tagDownloads // The value is a driver whose downloads the host can record and replay.
	tagGPUs      // The host has cards.
)

// tag is an indexed attribute of hosts.
type tag struct {
	kind       tagKind
	key, value string
}

// set contains the lanes that have a tag, with one word per page.
type set struct {
	gen   uint64
	words []uint64
	n     int
}

func (s *set) word(page int) uint64 {
	if s == nil || page >= len(s.words) {
		return 0
	}
	return s.words[page]
}

// maxDomains limits the distinct values of a label used in a Spread.
const maxDomains = 128

// domain contains the sorted values of one label, or none if they exceed maxDomains.
type domain struct {
	gen      uint64
	values   []string
	overflow bool
}

// NewView returns a view of hosts at now, by the database's clock. It takes ownership of the hosts' maps
// and slices.
func NewView(hosts []host.Record, now time.Time) *View {
	sorted := slices.Clone(hosts)
	slices.SortStableFunc(sorted, func(a, b host.Record) int { return strings.Compare(string(a.ID), string(b.ID)) })
	empty := &View{roster: &roster{}}
	return empty.With(now, sorted)
}

// With returns a new view that adds or updates the changed hosts and removes the gone ones. It copies only
// the affected pages and sets. A report with a lower Revision than the known one arrived out of order, so
// the host keeps its status except for artifacts and readiness.
func (v *View) With(now time.Time, changed []host.Record, gone ...host.ID) *View {
	b := builder{
		View: &View{
			gen: v.gen + 1, pages: slices.Clone(v.pages), roster: v.roster, builtAt: now,
		}, tags: v.tags.write(), domains: v.domains.write(),
	}
	for _, id := range gone {
		b.remove(id)
	}
	for i := range changed {
		h := changed[i]
		b.put(&h)
	}
	for _, p := range b.touched {
		p.seal()
	}
	for i := range b.oldest {
		b.oldest[i] = math.MaxInt64
		for _, p := range b.pages {
			b.oldest[i] = min(b.oldest[i], p.oldest[i])
		}
	}
	b.View.tags = *b.tags.pmap
	b.View.domains = *b.domains.pmap
	if b.index.pmap != nil {
		b.roster.index = *b.index.pmap
	}
	return b.View
}

// Replace returns a view of exactly the given hosts. It is cheaper than NewView, and hosts keep their
// lanes, so data indexed by lane stays valid.
func (v *View) Replace(now time.Time, hosts []host.Record) *View {
	in := make(map[host.ID]bool, len(hosts))
	for i := range hosts {
		in[hosts[i].ID] = true
	}
	var gone []host.ID
	for _, p := range v.pages {
		for _, h := range p.hosts {
			if h != nil && !in[h.ID] {
				gone = append(gone, h.ID)
			}
		}
	}
	return v.With(now, hosts, gone...)
}

// builder is a View under construction.
type builder struct {
	*View
	tags    writer[tag, *set]
	domains writer[string, *domain]
	index   writer[host.ID, int32] // set once the roster has been copied
	touched []*page
}

// mutableRoster returns the builder's own roster, copying it on first use.
func (b *builder) mutableRoster() *roster {
	if b.index.pmap == nil {
		clone := *b.roster
		clone.vacated = slices.Clone(clone.vacated)
		b.index = clone.index.write()
		b.roster = &clone
	}
	return b.roster
}

func (b *builder) lane(id host.ID) (int32, bool) {
	if b.index.pmap != nil {
		return b.index.get(id)
	}
	return b.roster.index.get(id)
}

func (b *builder) page(n int32) *page {
	at := int(n / lanes)
	if at == len(b.pages) {
		b.pages = append(b.pages, &page{})
	}
	p := b.pages[at]
	if p.gen != b.gen {
		clone := *p
		clone.gen = b.gen
		clone.serial = serials.Add(1)
		p = &clone
		b.pages[at] = &clone
		b.touched = append(b.touched, p)
	}
	return p
}

func (b *builder) put(h *host.Record) {
	n, known := b.lane(h.ID)
	if !known {
		r := b.mutableRoster()
		if k := len(r.vacated); k > 0 {
			n = r.vacated[k-1]
			r.vacated = r.vacated[:k-1]
		} else {
			n = r.lanes
			r.lanes++
		}
		r.hosts++
		b.index.set(h.ID, n)
	}
	p := b.page(n)
	old := p.hosts[n%lanes]
	if old != nil && old.Usage.Revision > 0 && h.Usage.Revision > 0 && h.Usage.Revision < old.Usage.Revision {
		// The newer usage report covers neither artifacts nor readiness, so take those from the row.
		row := h.Status
		h.Status = old.Status
		h.HeartbeatAt = old.HeartbeatAt
		h.Allocatable.DiskBytes = old.Allocatable.DiskBytes // It varies with the usage.
		h.Artifacts = row.Artifacts
		h.Ready = row.Ready
		h.Reason = row.Reason
		h.Sleepers.Stay = row.Sleepers.Stay // A master decides this, not the host.
	}
	b.retag(n, old, h)
	p.put(int(n%lanes), h)
}

func (b *builder) remove(id host.ID) {
	n, known := b.lane(id)
	if !known {
		return
	}
	r := b.mutableRoster()
	b.index.drop(id)
	r.vacated = append(r.vacated, n)
	r.hosts--
	p := b.page(n)
	b.retag(n, p.hosts[n%lanes], nil)
	p.remove(int(n % lanes))
}

// retag moves lane n from the sets of old to those of h.
func (b *builder) retag(n int32, old, h *host.Record) {
	if old != nil && h != nil && sameTags(old, h) {
		return
	}
	before := map[tag]bool{}
	if old != nil {
		for _, t := range tagsOf(old) {
			before[t] = true
		}
	}
	if h != nil {
		for _, t := range tagsOf(h) {
			if before[t] {
				delete(before, t)
			} else {
				b.mark(t, n, true)
			}
		}
	}
	for t := range before {
		b.mark(t, n, false)
	}
}

func (b *builder) mark(t tag, n int32, on bool) {
	s, _ := b.tags.get(t)
	if s == nil || s.gen != b.gen {
		clone := &set{gen: b.gen}
		if s != nil {
			clone.words = slices.Clone(s.words)
			clone.n = s.n
		}
		s = clone
		b.tags.set(t, s)
	}
	for int(n/lanes) >= len(s.words) {
		s.words = append(s.words, 0)
	}
	word, bit := &s.words[n/lanes], uint64(1)<<(n%lanes)
	if on == (*word&bit != 0) {
		return
	}
	*word ^= bit
	if on {
		s.n++
	} else {
		s.n--
	}
	if t.kind == tagLabel && (on && s.n == 1 || !on && s.n == 0) {
		b.domain(t, on)
	}
	if s.n == 0 {
		b.tags.drop(t)
	}
}

func (b *builder) domain(t tag, on bool) {
	d, _ := b.domains.get(t.key)
	if d == nil || d.gen != b.gen {
		clone := &domain{gen: b.gen}
		if d != nil {
			clone.values = slices.Clone(d.values)
			clone.overflow = d.overflow
		}
		d = clone
		b.domains.set(t.key, d)
	}
	at, has := slices.BinarySearch(d.values, t.value)
	switch {
	case d.overflow:
	case !on && has:
		d.values = slices.Delete(d.values, at, at+1)
	case on && len(d.values) == maxDomains:
		d.values = nil
		d.overflow = true
	case on && !has:
		d.values = slices.Insert(d.values, at, t.value)
	}
}

// Built-in labels, derived from a host's registration. They override the host's own labels of the same
// name.
const (
	LabelZone         = "topology.kubernetes.io/zone"
	LabelCluster      = "topology.kubernetes.io/cluster-id"
	LabelCPUType      = "kubernetes.io/cpu-type"
	LabelMemory       = "kubernetes.io/memory-size"
	LabelCores        = "kubernetes.io/cpu-cores"
	LabelInstanceType = "kubernetes.io/instance-type"
)

var builtInLabels = []string{LabelZone, LabelCluster, LabelCPUType, LabelMemory, LabelCores, LabelInstanceType}

func tagsOf(h *host.Record) []tag {
	tags := make([]tag, 0, 4+2*len(h.Drivers)+2*len(builtInLabels)+2*len(h.Labels)+len(h.Artifacts))
	tags = append(tags, tag{kind: tagType, value: h.InstanceType})
	for _, d := range h.OfferedDrivers() {
		tags = append(tags, tag{kind: tagDriver, value: d})
	}
	for _, d := range append([]string{""}, h.OfferedDrivers()...) { // "" is the default driver
		can := h.CapabilitiesOf(d)
		if can.SavesFiles {
			tags = append(tags, tag{kind: tagPause, value: d})
		}
		if can.ReadOnlyVolumes {
			tags = append(tags, tag{kind: tagReaders, value: d})
		}
		if can.Downloads {
			tags = append(tags, tag{kind: tagDownloads, value: d})
		}
		if can.Volumes {
			tags = append(tags, tag{kind: tagVolumes, value: d})
		}
	}
	if h.GPU != (host.GPU{}) {
		tags = append(tags, tag{kind: tagGPUs})
	}
	label := func(key, value string) {
		tags = append(tags, tag{tagLabel, key, value}, tag{kind: tagKey, key: key})
	}
	for _, builtIn := range []struct{ key, value string }{
		{LabelZone, h.Zone},
		{LabelCluster, h.ClusterLabel},
		{LabelCPUType, h.Usage.CPUType},
		{LabelInstanceType, h.InstanceType},
		{LabelMemory, strconv.FormatInt(h.Allocatable.MemBytes>>20, 10) + "Mi"},
		{LabelCores, strconv.FormatInt(h.Allocatable.MilliCPU, 10) + "m"},
	} {
		if builtIn.value != "" {
			label(builtIn.key, builtIn.value)
		}
	}
	for key, value := range h.Labels {
		if !slices.Contains(builtInLabels, key) {
			label(key, value)
		}
	}
	for _, a := range h.Artifacts {
		tags = append(tags, tag{kind: tagArtifact, value: a})
	}
	return tags
}

func sameTags(a, b *host.Record) bool {
	return a.InstanceType == b.InstanceType && a.Zone == b.Zone && a.ClusterLabel == b.ClusterLabel && a.Usage.CPUType == b.Usage.CPUType &&
		a.Allocatable.MemBytes == b.Allocatable.MemBytes && a.Allocatable.MilliCPU == b.Allocatable.MilliCPU &&
		maps.Equal(a.Labels, b.Labels) && slices.Equal(a.Artifacts, b.Artifacts) && slices.Equal(a.Drivers, b.Drivers) &&
		a.DefaultDriver == b.DefaultDriver && a.GPU == b.GPU && !slices.ContainsFunc(a.OfferedDrivers(), func(d string) bool {
		return a.CapabilitiesOf(d) != b.CapabilitiesOf(d)
	})
}

// Len returns the number of hosts.
func (v *View) Len() int { return v.roster.hosts }

// Host returns the record of a host.
func (v *View) Host(id host.ID) (host.Record, bool) {
	n, ok := v.roster.index.get(id)
	if !ok {
		return host.Record{}, false
	}
	return *v.at(n), true
}

// IDs returns the host IDs in unspecified order.
func (v *View) IDs() []host.ID {
	ids := make([]host.ID, 0, v.Len())
	for _, p := range v.pages {
		for _, h := range p.hosts {
			if h != nil {
				ids = append(ids, h.ID)
			}
		}
	}
	return ids
}

// Hosts returns all host records, sorted by ID.
func (v *View) Hosts() []host.Record {
	all := make([]host.Record, 0, v.Len())
	for _, p := range v.pages {
		for m := p.live; m != 0; m &= m - 1 {
			all = append(all, *p.hosts[bits.TrailingZeros64(m)])
		}
	}
	slices.SortFunc(all, func(a, b host.Record) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return all
}

func (v *View) at(n int32) *host.Record { return v.pages[n/lanes].hosts[n%lanes] }

// BuiltAt returns the time of the snapshot.
func (v *View) BuiltAt() time.Time { return v.builtAt }

// Serves reports whether any host has the instance type.
func (v *View) Serves(kind string) bool {
	_, ok := v.tags.get(tag{kind: tagType, value: kind})
	return ok
}
