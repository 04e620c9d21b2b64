// Package verification divides the check of a role's stored data into pages of a few seconds. The cursor
// holds all of the state, so any process of the role can serve the next page.
package verification

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// BatchSize is the number of checks that a Section should list at once.
	BatchSize = 8

	workers  = 4
	pageTime = 2 * time.Second // after which a page starts no other batch

	// A section is given up after so many consecutive batches that were slow and in which every check failed.
	maxStalls = 2
	stallTime = 10 * time.Second
)

// Check verifies one object. It returns nil if the object is intact or has been deleted.
type Check func(context.Context) *client.VerifyFinding

// Section is one kind of stored data.
type Section struct {
	Name  string
	Count func(context.Context) (int, error) // optional
	// List returns the checks after a position, which is empty at first. next is empty at the end.
	List func(ctx context.Context, after string) (checks []Check, next string, err error)
}

// Found completes f, which names an object, with a status and its cause.
func Found(f client.VerifyFinding, status string, cause error, remedy string) *client.VerifyFinding {
	f.Status, f.Message, f.Remedy = status, cause.Error(), remedy
	return &f
}

// Unchecked completes f for an object whose check failed.
func Unchecked(f client.VerifyFinding, cause error) *client.VerifyFinding {
	return Found(f, client.VerifyUnchecked, cause, fault.Describe(cause).Remedy+"; then verify again")
}

// Batch returns the results of Section.List for at most BatchSize items.
func Batch[T any](items []T, position func(T) string, check func(context.Context, T) *client.VerifyFinding) (checks []Check, next string) {
	for _, item := range items {
		checks = append(checks, func(ctx context.Context) *client.VerifyFinding { return check(ctx, item) })
	}
	if len(items) == BatchSize {
		next = position(items[BatchSize-1])
	}
	return checks, next
}

type cursor struct {
	Section, After         string
	Checked, Total, Stalls int
}

func (c cursor) String() string {
	b, _ := json.Marshal(c) // cannot fail
	return base64.RawURLEncoding.EncodeToString(b)
}

// pager is one page in progress.
type pager struct {
	at       cursor
	sections []Section // the current one and those after it
	checks   []Check
	next     string // the position after checks
}

// begin lists the first batch of the page at a cursor.
func begin(ctx context.Context, sections []Section, given string) (_ *pager, err error) {
	p := &pager{sections: sections, at: cursor{Section: sections[0].Name}}
	if given != "" {
		b, err := base64.RawURLEncoding.DecodeString(given)
		err = cmp.Or(err, json.Unmarshal(b, &p.at))
		i := slices.IndexFunc(sections, func(s Section) bool { return s.Name == p.at.Section })
		if err != nil || i < 0 {
			return nil, fault.New(fault.InvalidInput, "cursor: must be that of the previous page")
		}
		p.sections = sections[i:]
	}
	if count := p.sections[0].Count; count != nil && p.at.After == "" {
		if p.at.Total, err = count(ctx); err != nil {
			return nil, err
		}
	}
	return p, p.list(ctx)
}

func (p *pager) list(ctx context.Context) (err error) {
	p.checks, p.next, err = p.sections[0].List(ctx, p.at.After)
	return err
}

// run checks batches until the section or the page's time ends. It leaves a failed listing to the next page.
func (p *pager) run(ctx context.Context) client.VerifyPage {
	page := client.VerifyPage{Section: p.at.Section, Total: p.at.Total, Findings: []client.VerifyFinding{}}
	for start := time.Now(); ; {
		page.Findings = append(page.Findings, p.runBatch(ctx)...)
		if p.next == "" || time.Since(start) >= pageTime || p.list(ctx) != nil {
			break
		}
	}
	if page.Checked = p.at.Checked; p.at.After != "" {
		page.Cursor = p.at.String()
	} else if len(p.sections) > 1 {
		page.Cursor = cursor{Section: p.sections[1].Name}.String()
	}
	return page
}

func (p *pager) runBatch(ctx context.Context) (findings []client.VerifyFinding) {
	start, results := time.Now(), make([]*client.VerifyFinding, len(p.checks))
	var running sync.WaitGroup
	slots := make(chan struct{}, workers)
	for i, check := range p.checks {
		slots <- struct{}{}
		running.Go(func() { results[i] = check(ctx); <-slots })
	}
	running.Wait()
	stalled := time.Since(start) >= stallTime
	for _, f := range results {
		if stalled = stalled && f != nil && f.Status == client.VerifyUnchecked; f != nil {
			findings = append(findings, *f)
		}
	}
	if p.at.Stalls++; !stalled {
		p.at.Stalls = 0
	}
	if p.at.Stalls >= maxStalls && p.next != "" {
		p.next, findings = "", append(findings, client.VerifyFinding{
			Status: client.VerifyUnchecked, Kind: p.at.Section, Message: "the rest were skipped after repeated failures", Remedy: "fix their cause; then verify again",
		})
	}
	p.at.After, p.at.Checked = p.next, p.at.Checked+len(results)
	return findings
}
