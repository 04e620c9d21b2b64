package egress

import (
	"sync"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Secrets holds a sandbox's newest secrets, for all its generations. Its fields are unexported, so no
// encoder can write them to disk. The zero value is empty.
type Secrets struct {
	mu       sync.Mutex
	revision int64
	current  *hostpb.EgressSecrets
}

// Offer stores the secrets of a policy revision, which may be nil, unless newer ones are stored.
func (s *Secrets) Offer(revision int64, offered *hostpb.EgressSecrets) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if revision > s.revision || revision == s.revision && offered.GetVersion() >= s.current.GetVersion() {
		s.revision, s.current = revision, offered
	}
}

// Current returns the stored secrets, or nil. The caller must not change them.
func (s *Secrets) Current() *hostpb.EgressSecrets {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}
