package network

import "time"

// SetTiming sets how long allowed addresses outlast their TTL. Denied names are
// followed closely, and their first lookups are waited for on any machine.
func (p *Pool) SetTiming(grace time.Duration) {
	p.timing = timing{grace: grace, refresh: 20 * time.Millisecond, first: time.Minute}
}
