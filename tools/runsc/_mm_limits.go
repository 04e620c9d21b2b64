// Package mm is gVisor's. scripts/runsc.sh adds this file to it, for the OOM killer.
package mm

// maxPrecommit bounds what MAP_POPULATE and mlock commit in one call to the host, which the
// OOM killer could not interrupt. Larger ranges are committed when they are touched.
const maxPrecommit = 2 << 20

// CommittedBytes is the memory that mm maps and the host has committed. Unlike the
// resident set size, it leaves out files on disk and pages that were never touched.
func (mm *MemoryManager) CommittedBytes() (n uint64) {
	mm.activeMu.RLock()
	defer mm.activeMu.RUnlock()
	for pseg := mm.pmas.FirstSegment(); pseg.Ok(); pseg = pseg.NextSegment() {
		if pseg.ValuePtr().file == mm.mf {
			n += mm.mf.CommittedBytes(pseg.fileRange())
		}
	}
	return n
}
