package host

import (
	"fmt"
	"strings"
)

// firstReleaseCommit is the version that a cubelet of 0.1.0 reports, since that release had no number yet.
const firstReleaseCommit = "f21c685"

// TooOld reports whether the cubelet runs 0.3.0 or an earlier release, with which a master cannot work.
// A version of an unknown form does not count as old.
func (r *Registration) TooOld() bool {
	if r.Machine != "" {
		// Cubelets name their machine from 0.4.0 on. A recent one may still have the version v0.0.0-TIME,
		// which `go install` gives to a commit without a tag.
		return false
	}
	var major, minor int
	if _, err := fmt.Sscanf(strings.TrimPrefix(r.Version, "v"), "%d.%d.", &major, &minor); err != nil {
		return strings.HasPrefix(r.Version, firstReleaseCommit)
	}
	return major == 0 && minor < 4
}
