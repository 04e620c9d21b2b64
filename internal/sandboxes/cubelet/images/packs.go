package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

const (
	// The chunks of packs end elsewhere than those of the manifest, so each run reads a little too much. Long runs
	// make up for that, and more of them hide the store's latency.
	packSpanBytes          = 32 << 20
	maxConcurrentPackSpans = 8
	// maxLayouts limits how often one download asks for links.
	maxLayouts = 16
)

// packLinks supplies links to the packs of an image in an object store. A run that fails with them goes to the
// origin, which alone retries and judges damage.
type packLinks struct {
	store   *Store
	request *hostpb.EnsureArtifactRequest

	mu      sync.Mutex
	current *packSource // nil before the first use and after a failure
	left    int         // layouts that may still be requested
}

// source returns nil if the origin must relay the data.
func (p *packLinks) source(ctx context.Context) *packSource {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != nil || p.left == 0 {
		return p.current
	}
	layout, err := p.download(ctx)
	if p.left--; layout != nil {
		p.current = &packSource{origin: p.store.origin(p.request), layout: layout, stall: p.store.stall.peer}
	} else if p.left = 0; err != nil {
		p.warn(ctx, err)
	}
	return p.current
}

// failed gives up on links that never worked. Others may have expired, or a collector has trimmed a pack, so
// the next run gets new ones.
func (p *packLinks) failed(ctx context.Context, from *packSource, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.current != from {
		return
	}
	if p.current = nil; !from.worked.Load() {
		p.left = 0
	}
	p.warn(ctx, cause)
}

func (p *packLinks) warn(ctx context.Context, err error) {
	if ctx.Err() == nil {
		p.store.log.WarnContext(ctx, "failed to download directly from the object store; the template center relays the data", slog.String("artifact_id", p.request.GetArtifactId()), slog.String("error", err.Error()))
	}
}

// download returns nil and no error if the image is not in packs.
func (p *packLinks) download(ctx context.Context) (*chunks.Layout, error) {
	ctx, alive, stop := withStallTimeout(ctx, p.store.stall.origin)
	defer stop()
	r, clients := p.request, p.store.clients
	resp, err := clients.get(ctx, clients.cluster, r.GetManifestUrl(), r.GetPeerToken(), http.Header{"Accept": {artifact.LayoutType}})
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNoContent:
		return nil, nil
	case resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != artifact.LayoutType:
		return nil, responseError(resp, r.GetArtifactId())
	}
	b, err := io.ReadAll(&progressReader{r: io.LimitReader(resp.Body, maxManifest), alive: alive})
	if err != nil {
		return nil, err
	}
	return chunks.DecodeLayout(b, r.GetSizeBytes())
}

// packSource is the object store as a source of chunks.
type packSource struct {
	*origin
	layout *chunks.Layout
	stall  time.Duration
	worked atomic.Bool // the store has accepted a link
}

func (s *packSource) stallTimeout() time.Duration { return s.stall }

// traffic counts the bytes before their compression.
func (s *packSource) traffic(n int64) Traffic { return Traffic{Wire: n} }

func (s *packSource) open(ctx context.Context, off, size int64) (io.ReadCloser, error) {
	in, out := io.Pipe()
	go func() { // ends when the caller closes the result and cancels ctx
		_ = out.CloseWithError(s.layout.Copy(out, off, size, func(link string, off, size int64) (io.ReadCloser, error) {
			return s.getRange(ctx, link, off, size)
		})) // never fails
	}()
	return in, nil
}

func (s *packSource) getRange(ctx context.Context, link string, off, size int64) (io.ReadCloser, error) {
	to, err := url.Parse(link)
	if err != nil {
		return nil, stripURL(err)
	}
	resp, err := s.follow(ctx, to, byteRange(off, size))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusPartialContent || rangeStart(resp) != off {
		return nil, errors.Join(fmt.Errorf("%s did not serve a range: HTTP status %d", to.Host, resp.StatusCode), resp.Body.Close())
	}
	s.worked.Store(true)
	return resp.Body, nil
}
