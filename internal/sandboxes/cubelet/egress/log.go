package egress

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	LogFile        = "egress.json" // in the directory of a box
	maxEntries     = 1000
	maxSecretNames = 64 // per entry
)

// outcome is what the events of one entry have in common.
type outcome struct {
	Name     string `json:"name"`
	Port     uint16 `json:"port,omitempty"`
	Protocol string `json:"protocol"`
	Verdict  string `json:"verdict"`
	Reason   string `json:"reason,omitempty"`
	AllowOut string `json:"allow_out,omitempty"`
	Download string `json:"download,omitempty"`
	URL      string `json:"url,omitempty"`
}

// entry is the sum of events; see hostpb.EgressLogEntry.
type entry struct {
	outcome
	Connections int64     `json:"connections"`
	Sent        int64     `json:"sent,omitempty"`
	Received    int64     `json:"received,omitempty"`
	Secrets     []string  `json:"secrets,omitempty"`
	First       time.Time `json:"first"`
	Last        time.Time `json:"last"`
}

// storedLog is the content of LogFile.
type storedLog struct {
	Entries []*entry `json:"entries"`
	Dropped int64    `json:"dropped,omitempty"`
	// Positions is egressproxy.Recording.Positions. It is in this file because the file moves with the sandbox.
	Positions map[string]int `json:"replay_positions,omitempty"`
}

// sandboxLog is the egress log of one sandbox. It reads its file at the first use, so a sandbox
// without traffic costs nothing.
type sandboxLog struct {
	dir string

	saveMu sync.Mutex // orders writes of the file; acquired before mu
	closed bool       // the directory may be gone; guarded by saveMu

	mu      sync.Mutex
	entries map[outcome]*entry // nil until loaded
	dropped int64
	dirty   bool

	positions map[string]int
}

// loadLocked treats a missing file as empty, and a damaged one as a log that has dropped an event.
func (l *sandboxLog) loadLocked() {
	if l.entries != nil {
		return
	}
	l.entries = map[outcome]*entry{}
	var stored storedLog
	if b, err := os.ReadFile(filepath.Join(l.dir, LogFile)); errors.Is(err, fs.ErrNotExist) {
		return
	} else if err != nil || json.Unmarshal(b, &stored) != nil {
		l.dropped = 1
		return
	}
	l.dropped, l.positions = stored.Dropped, stored.Positions
	for _, e := range stored.Entries {
		if e != nil {
			l.entries[e.outcome] = e
		}
	}
}

// add counts events that happened at the given time.
func (l *sandboxLog) add(at time.Time, more entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadLocked()
	e := l.entries[more.outcome]
	if e == nil {
		if len(l.entries) >= maxEntries {
			l.evictLocked()
		}
		e = &entry{outcome: more.outcome, First: at}
		l.entries[e.outcome] = e
	}
	e.Connections += more.Connections
	e.Sent += more.Sent
	e.Received += more.Received
	for _, name := range more.Secrets {
		if i, found := slices.BinarySearch(e.Secrets, name); !found && len(e.Secrets) < maxSecretNames {
			e.Secrets = slices.Insert(e.Secrets, i, name)
		}
	}
	e.Last, l.dirty = at, true
}

func (l *sandboxLog) advance(positions map[string]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadLocked()
	if l.positions == nil {
		l.positions = map[string]int{}
	}
	maps.Copy(l.positions, positions)
	l.dirty = true
}

func (l *sandboxLog) replayPositions() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadLocked()
	return maps.Clone(l.positions)
}

// has reports whether the outcome of any entry matches.
func (l *sandboxLog) has(matches func(outcome) bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadLocked()
	for o := range l.entries {
		if matches(o) {
			return true
		}
	}
	return false
}

// evictLocked removes the oldest entry of the most numerous kind, so that a flood of blocked attempts
// cannot erase what a sandbox has reached, nor other traffic where its secrets went.
func (l *sandboxLog) evictLocked() {
	var counts [3]int
	var oldest [3]*entry
	for _, e := range l.entries {
		kind := 0
		if len(e.Secrets) > 0 {
			kind = 2
		} else if e.Verdict == allowed {
			kind = 1
		}
		if counts[kind]++; oldest[kind] == nil || e.Last.Before(oldest[kind].Last) {
			oldest[kind] = e
		}
	}
	e := oldest[slices.Index(counts[:], slices.Max(counts[:]))]
	l.dropped += e.Connections
	delete(l.entries, e.outcome)
}

func (l *sandboxLog) read() *hostpb.GetEgressLogResponse {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loadLocked()
	response := &hostpb.GetEgressLogResponse{Dropped: l.dropped}
	byTime := func(a, b *entry) int { return cmp.Or(a.Last.Compare(b.Last), cmp.Compare(a.Name, b.Name)) }
	for _, e := range slices.SortedFunc(maps.Values(l.entries), byTime) {
		response.Entries = append(response.Entries, &hostpb.EgressLogEntry{
			Name: e.Name, Port: int32(e.Port), Protocol: e.Protocol, Verdict: e.Verdict, Reason: e.Reason, AllowOut: e.AllowOut,
			Connections: e.Connections, SentBytes: e.Sent, ReceivedBytes: e.Received, Secrets: slices.Clone(e.Secrets),
			Download: e.Download, Url: e.URL,
			FirstAt: timestamppb.New(e.First), LastAt: timestamppb.New(e.Last),
		})
	}
	return response
}

// save writes the file if the log has changed, without an fsync. No save follows the last one.
func (l *sandboxLog) save(last bool) error {
	l.saveMu.Lock()
	defer l.saveMu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = last
	b, err := l.takeChanges()
	if b == nil {
		return err
	}
	path := filepath.Join(l.dir, LogFile)
	if err = os.WriteFile(path+".new", b, 0o600); err == nil {
		err = os.Rename(path+".new", path)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = l.dirty || err != nil
	return err
}

// takeChanges returns the file's new content, or nil if it is current.
func (l *sandboxLog) takeChanges() ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dirty {
		return nil, nil
	}
	l.dirty = false
	return json.Marshal(storedLog{Entries: slices.Collect(maps.Values(l.entries)), Dropped: l.dropped, Positions: l.positions})
}
