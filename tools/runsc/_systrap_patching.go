// Package systrap is gVisor's. scripts/runsc.sh adds this file to it.
package systrap

// patchAfter is how many system calls of an address space trap before their call sites are
// patched. A patch saves a signal on each later call, but it copies a page of code and splits
// its mapping, which takes several round trips to the Sentry. Short programs never earn that back.
const patchAfter = 256

// worthPatching counts a system call that could be patched.
func (s *subprocess) worthPatching() bool { return s.patchable.Add(1) > patchAfter }
