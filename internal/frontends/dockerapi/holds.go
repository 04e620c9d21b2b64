package dockerapi

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// Images belong to the tenant, whose users each run their own server. So a server marks the images that its clients use
// with a tag, its hold, and no other server deletes those.
const (
	holdName    = "paddock-docker-use"
	holdRenewal = 5 * time.Minute
	holdExpiry  = 3 * holdRenewal // after a server was killed
	maxUntagged = 100             // in one call
)

// holds is what a server remembers about the images that its clients use.
type holds struct {
	prefix string // of the server's tags
	// changing is held from when a build or a removal looks at an image's names until it has changed them.
	changing sync.Mutex

	mu      sync.Mutex
	since   map[string]time.Time // of each hold, by template ID
	names   map[string]string    // the template that a name last stood for; "" after a client has removed the name
	tagged  map[string]bool      // the names that clients have given
	cleaned time.Time
}

func newHolds() *holds {
	return &holds{prefix: randomID()[:16] + ".", since: map[string]time.Time{}, names: map[string]string{}, tagged: map[string]bool{}}
}

func (h *holds) named(name string) (templateID string, known bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	templateID, known = h.names[name]
	return templateID, known
}

func (h *holds) isOwnTag(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tagged[name]
}

func (h *holds) isHidden(name string) bool {
	id, known := h.named(name)
	return known && id == ""
}

func (h *holds) setName(name, templateID string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names[name] = templateID
}

// isRemoved reports whether a client has removed the name under which an image was pulled.
func (h *holds) isRemoved(img image) bool {
	name, sum := img.pulledName()
	if _, tag := splitTag(name); tag == "" {
		name += "@" + sum
	}
	return h.isHidden(name)
}

// holdAs keeps an image, and its name, for this server's clients.
func (s *Server) holdAs(ctx context.Context, img image, name string) {
	if img.IsImage {
		s.holds.setName(name, img.TemplateID)
		s.hold(ctx, img)
	}
}

// hold keeps other servers from deleting an image.
func (s *Server) hold(ctx context.Context, img image) {
	h := s.holds
	h.mu.Lock()
	_, held := h.since[img.TemplateID]
	h.mu.Unlock()
	if img.IsImage && !held {
		s.writeHold(ctx, img.TemplateID)
	}
}

// writeHold leaves a failure to the next renewal. A key that can only read never succeeds, and runs no job either.
func (s *Server) writeHold(ctx context.Context, templateID string) {
	h, since := s.holds, time.Now()
	if transient(s.API.TagTemplate(ctx, client.TagRequest{Name: holdName, Tags: []string{h.prefix + templateID}, TemplateID: templateID})) {
		since = time.Time{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.since[templateID] = since
}

// renewHolds renews the server's holds, and removes those of servers that were killed.
func (s *Server) renewHolds(ctx context.Context) {
	h := s.holds
	h.mu.Lock()
	held, clean := maps.Clone(h.since), time.Since(h.cleaned) > holdRenewal
	if clean {
		h.cleaned = time.Now()
	}
	h.mu.Unlock()
	for id, since := range held {
		if time.Since(since) > holdRenewal {
			s.writeHold(ctx, id)
		}
	}
	if clean {
		_, _ = s.othersHolds(ctx) // the next cleaning tries again
	}
}

// othersHolds returns the templates that other servers hold, and removes the holds that have expired.
func (s *Server) othersHolds(ctx context.Context) (map[string]bool, error) {
	tags, err := retry(ctx, patience, func() ([]client.TemplateTag, error) { return s.API.ListTemplateTags(ctx, holdName) })
	held := map[string]bool{}
	var expired []string
	for _, t := range tags {
		if at, err := time.Parse(time.RFC3339, t.CreatedAt); err == nil && time.Since(at) > holdExpiry {
			expired = append(expired, t.Tag)
		} else if !strings.HasPrefix(t.Tag, s.holds.prefix) {
			held[t.TemplateID] = true
		}
	}
	s.removeHolds(ctx, expired)
	return held, err
}

// releaseHolds ends the server's holds of some templates, or of all.
func (s *Server) releaseHolds(templateIDs ...string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), revokeTimeout)
	defer cancel()
	h := s.holds
	var tags []string
	h.mu.Lock()
	for id := range h.since {
		if len(templateIDs) == 0 || slices.Contains(templateIDs, id) {
			tags = append(tags, h.prefix+id)
			delete(h.since, id)
		}
	}
	h.mu.Unlock()
	s.removeHolds(ctx, tags)
}

func (s *Server) removeHolds(ctx context.Context, tags []string) {
	for part := range slices.Chunk(tags, maxUntagged) {
		_ = s.API.UntagTemplate(ctx, holdName, part...) // otherwise they expire
	}
}
