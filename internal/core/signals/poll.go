package signals

import (
	"context"
	"maps"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspace"
)

const (
	// pollWithRedis is the interval while Redis is up: a peer may still be cut off from it.
	pollWithRedis = 5 * time.Second
	// grace is how long a polled signal is held back. A commit is visible just
	// before it is published, and should not be announced both ways.
	grace = 50 * time.Millisecond
	// lateness is how long the publication of a polled commit is expected. Without Redis it never comes.
	lateness = 10 * time.Minute

	pollTime  = 5 * time.Second
	pollLimit = 10_000 // rows of each queue; the rest is left to periodic claims
)

// polling finds the commits that nobody published to this process.
type polling struct {
	pollDue, foundDue <-chan time.Time // one is nil while the other runs
	early             bool             // the next poll is brought forward

	round     int
	last      time.Time
	seen      map[workspacedb.Waiting]bool // the result of the last poll
	found     map[workspace.Signal]bool    // what was new in it
	announced map[workspace.Signal]int     // recently forwarded signals, with the round
	ahead     map[workspace.Signal]lead    // polled signals that may yet be published
}

// lead counts the times that polling sent a signal ahead of its publication.
type lead struct {
	count int
	last  time.Time
}

// sentAhead reports whether polling has sent this publication already. A publication
// does not name its commit, so it may be of a newer one: an early poll finds that.
func (p *polling) sentAhead(signal workspace.Signal) bool {
	l := p.ahead[signal]
	if l.count == 0 {
		return false
	}
	p.ahead[signal] = lead{l.count - 1, l.last}
	if !p.early && p.pollDue != nil {
		p.pollDue = time.After(grace)
	}
	p.early = true
	return true
}

// schedulePoll sets the next poll. An early one waits too, so that a burst shares it.
func (s *stream) schedulePoll() {
	wait := s.hub.options.Poll
	if s.early {
		wait = min(wait, grace)
	}
	s.pollDue, s.foundDue = time.After(wait), nil
}

func (h *Hub) queryWaiting(ctx context.Context) (list []workspacedb.Waiting, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTime)
	defer cancel()
	err = h.options.DB.View(ctx, func(tx *store.Tx) (err error) {
		list, err = workspacedb.ListWaiting(ctx, tx, pollLimit)
		return err
	})
	return list, err
}

// startPolling takes the baseline: what waited before the stream is not news.
func (s *stream) startPolling(ctx context.Context) error {
	if s.hub.waiting == nil {
		return nil
	}
	s.announced, s.pollDue = map[workspace.Signal]int{}, time.After(s.hub.options.Poll)
	s.ahead = map[workspace.Signal]lead{}
	return s.compare(ctx)
}

func (s *stream) poll(ctx context.Context) error {
	if s.early || !s.hub.Relayed() || time.Since(s.last) >= pollWithRedis {
		s.early = false
		if err := s.compare(ctx); err != nil {
			return err
		}
		if len(s.found) > 0 {
			s.pollDue, s.foundDue = nil, time.After(grace)
			return nil
		}
	}
	s.schedulePoll()
	return nil
}

func (s *stream) compare(ctx context.Context) error {
	list, err := s.hub.waiting(ctx)
	if err != nil {
		return err
	}
	// What was forwarded before the previous poll began was in its result.
	maps.DeleteFunc(s.announced, func(_ workspace.Signal, round int) bool { return round < s.round })
	maps.DeleteFunc(s.ahead, func(_ workspace.Signal, l lead) bool { return l.count == 0 || time.Since(l.last) > lateness })
	before := s.seen
	s.seen, s.found = make(map[workspacedb.Waiting]bool, len(list)), map[workspace.Signal]bool{}
	for _, w := range list {
		s.seen[w] = true
		if !before[w] {
			s.found[w.Signal] = true
		}
	}
	s.round, s.last = s.round+1, time.Now()
	return nil
}

func (s *stream) sendFound(ctx context.Context) error {
	if err := s.flush(ctx); err != nil {
		return err
	}
	for signal := range s.found {
		if _, done := s.announced[signal]; done {
			continue
		}
		s.ahead[signal] = lead{s.ahead[signal].count + 1, time.Now()}
		s.hub.count(signal, "polled")
		if err := s.send(ctx, signal); err != nil {
			return err
		}
	}
	s.schedulePoll()
	return nil
}
