package guest

import (
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	exitedRetention = 30 * time.Second // how long clients can connect to an exited process
	maxExited       = 1024             // exited processes retained; the oldest are dropped first
	ringSize        = 256 << 10        // bytes of output retained for a start command

	// Detached processes have limits of their own, so that a flood of short commands does not displace them.
	detachedRetention = time.Hour
	maxDetachedExited = 256
	// maxRetainedBytes bounds the memory of the output that all exited processes keep. It separately
	// bounds the arguments and variables of the detached ones.
	maxRetainedBytes = 8 << 20
)

// processTable holds the processes that clients can select.
type processTable struct {
	mu      sync.Mutex
	closed  bool
	running []*process // in start order
	exited  []retired  // in exit order
}

type retired struct {
	p           *process
	at          time.Time
	configBytes int // 0 unless p is detached
}

func newProcessTable() *processTable { return &processTable{} }

// add registers p. It returns false if the guest is shutting down.
func (t *processTable) add(p *process) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running = append(t.running, p)
	return !t.closed
}

// retire moves p to the list of exited processes.
func (t *processTable) retire(p *process) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.running, p); i >= 0 {
		t.running = slices.Delete(t.running, i, i+1)
	}
	r := retired{p: p, at: time.Now()}
	if p.detached {
		r.configBytes = proto.Size(p.config)
	}
	t.exited = append(t.exited, r)
	t.prune()
}

// prune drops old exited processes, and the output of those for which only the status has room. A start
// command stays, because its output explains why it exited.
func (t *processTable) prune() {
	now := time.Now()
	var ordinary, detached, configBytes int
	var outputBytes int64
	for i, r := range slices.Backward(t.exited) {
		bytes, awaited := r.p.history.usage()
		var expired bool
		if r.p.detached {
			detached++
			configBytes += r.configBytes
			expired = detached > maxDetachedExited || configBytes > maxRetainedBytes || now.Sub(r.at) > detachedRetention
		} else {
			ordinary++
			expired = ordinary > maxExited || !awaited && now.Sub(r.at) > exitedRetention
		}
		if expired && r.p.ring == nil {
			t.exited[i].p = nil
			continue
		}
		outputBytes += bytes
		if bytes > 0 && outputBytes > maxRetainedBytes {
			r.p.history.discard()
		}
	}
	t.exited = slices.DeleteFunc(t.exited, func(r retired) bool { return r.p == nil })
}

// close makes later calls to add return false.
func (t *processTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
}

// closeStreams closes all streams, including those held open by processes that survived the signals.
func (t *processTable) closeStreams() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.running {
		p.close()
	}
	for _, r := range t.exited {
		r.p.close()
	}
}

// list returns the running processes, oldest first.
func (t *processTable) list() []*process {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.running)
}

// listWithDetached returns the running processes, and the detached ones that have exited, oldest first.
func (t *processTable) listWithDetached() []*process {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	list := slices.Clone(t.running)
	for _, r := range t.exited {
		if r.p.detached {
			list = append(list, r.p)
		}
	}
	slices.SortStableFunc(list, func(a, b *process) int { return a.startedAt.Compare(b.startedAt) })
	return list
}

// find returns the process that s selects. With includeExited it also searches recently exited ones.
func (t *processTable) find(s *envdpb.ProcessSelector, includeExited bool) (*process, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.running {
		if matches(s, p) {
			return p, nil
		}
	}
	if includeExited {
		t.prune()
		for _, r := range slices.Backward(t.exited) {
			if matches(s, r.p) {
				return r.p, nil
			}
		}
	}
	switch sel := s.GetSelector().(type) {
	case *envdpb.ProcessSelector_Tag:
		return nil, apiErrorf(connect.CodeNotFound, fault.NotFound, "process with tag '%s' not found", sel.Tag)
	case *envdpb.ProcessSelector_Pid:
		return nil, apiErrorf(connect.CodeNotFound, fault.NotFound, "process with pid %d not found", sel.Pid)
	}
	return nil, badInput("the request specifies no process: set pid or tag")
}

func matches(s *envdpb.ProcessSelector, p *process) bool {
	switch sel := s.GetSelector().(type) {
	case *envdpb.ProcessSelector_Tag:
		return p.tag != nil && *p.tag == sel.Tag
	case *envdpb.ProcessSelector_Pid:
		return p.child != nil && p.pid() == sel.Pid
	}
	return false
}

// ring keeps the last events of a process within ringSize bytes of data.
type ring struct {
	events []*envdpb.ProcessEvent
	sizes  []int
	sum    int
}

func (r *ring) add(e *envdpb.ProcessEvent, size int) {
	r.events, r.sizes, r.sum = append(r.events, e), append(r.sizes, size), r.sum+size
	drop := 0
	// Limit the count too, because each event has a fixed overhead.
	for r.sum > ringSize || len(r.events)-drop > ringSize/64 {
		r.sum -= r.sizes[drop]
		drop++
	}
	r.events, r.sizes = slices.Delete(r.events, 0, drop), slices.Delete(r.sizes, 0, drop)
}

func (r *ring) all() []*envdpb.ProcessEvent { return slices.Clone(r.events) }
