// Package incidents keeps the incidents that a host has noticed, until the master has read them.
//
// The lists are in memory first, because a full disk is itself an incident.
package incidents

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	fileName = "incidents.json" // in the directory of a box
	// retention is how long a list outlasts its sandbox, for a master that has missed the response to its delete.
	retention = 15 * time.Minute
)

// Book has the lists of all sandboxes that have had an incident. Its zero value is empty, and it is safe for concurrent use.
type Book struct {
	mu    sync.Mutex
	pages map[string]*page // by the sandbox's ID
}

type page struct {
	sandbox.Incidents
	saved  int64     // the revision in the file
	goneAt time.Time // when Save first missed the sandbox
}

func (b *Book) change(id string, do func(*page)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pages == nil {
		b.pages = map[string]*page{}
	}
	if b.pages[id] == nil {
		b.pages[id] = &page{}
	}
	do(b.pages[id])
}

// Add counts new events.
func (b *Book) Add(id string, i sandbox.Incident) { b.change(id, func(p *page) { p.Add(i) }) }

// Observe takes the reading of a counter: i.Count includes the events of its kind that the list already has.
func (b *Book) Observe(id string, i sandbox.Incident) {
	if i.Count <= 0 {
		return
	}
	b.change(id, func(p *page) {
		i.Count -= p.CountOf(i.Kind)
		if i.Count > 0 {
			p.Add(i)
		}
	})
}

// Revision returns sandbox.Incidents.Revision.
func (b *Book) Revision(id string) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.pages[id]; p != nil {
		return p.Revision()
	}
	return 0
}

// Read returns the list of a sandbox, which may be empty.
func (b *Book) Read(id string) *hostpb.Incidents {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.pages[id]
	if p == nil {
		return &hostpb.Incidents{}
	}
	m := &hostpb.Incidents{Incomplete: p.Incomplete}
	for _, i := range p.List {
		m.List = append(m.List, &hostpb.Incident{
			Kind: string(i.Kind), Subject: i.Subject, Detail: i.Detail, Count: i.Count,
			FirstAt: timestamppb.New(i.FirstAt), LastAt: timestamppb.New(i.LastAt),
		})
	}
	return m
}

// Load reads the list that an earlier process has saved in the directory of a sandbox.
func (b *Book) Load(id, dir string) {
	text, err := os.ReadFile(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	b.change(id, func(p *page) {
		if err != nil || json.Unmarshal(text, &p.Incidents) != nil {
			p.Incomplete = "the host could not read its list after a restart"
		}
		p.saved = p.Revision()
	})
}

// Save writes the lists that have changed, and forgets those whose sandboxes are long gone. dirOf returns the directory
// of a sandbox, or "" if the host does not have it. Calls must not overlap.
func (b *Book) Save(dirOf func(id string) string) (err error) {
	for _, id := range b.ids() {
		err = errors.Join(err, b.save(id, dirOf(id)))
	}
	return err
}

func (b *Book) ids() (ids []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id := range b.pages {
		ids = append(ids, id)
	}
	return ids
}

func (b *Book) save(id, dir string) (err error) {
	var text []byte
	var revision int64
	b.change(id, func(p *page) {
		revision = p.Revision()
		switch {
		case dir != "":
			p.goneAt = time.Time{}
			if revision != p.saved {
				text, err = json.Marshal(p.Incidents)
			}
		case p.goneAt.IsZero():
			p.goneAt, p.saved = time.Now(), 0 // The sandbox may return to this host, in a new directory.
		case time.Since(p.goneAt) > retention:
			delete(b.pages, id)
		}
	})
	if text == nil {
		return err
	}
	if err := atomicfile.Replace(filepath.Join(dir, fileName), text); err != nil {
		return err
	}
	b.change(id, func(p *page) { p.saved = revision })
	return nil
}
