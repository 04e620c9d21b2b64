package images

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

const (
	maxConcurrentSpans = 4       // per artifact
	spanBytes          = 8 << 20 // maximum size of one range request
	maxPeers           = 16
)

var (
	// errChecksum means that a chunk does not match the manifest.
	errChecksum = errors.New("checksum mismatch")
	// errWriteChunk is a local write failure, so trying another source will not help.
	errWriteChunk = errors.New("failed to store a chunk")
)

// run is a range of consecutive missing chunks.
type run struct{ next, end int }

// runs returns the missing chunks without duplicates, in runs of at most limit bytes.
func (a *assembly) runs(limit int64) (list []run) {
	longest := max(1, int(limit/a.chunk))
	seen := map[artifact.Sum]bool{}
	for i, sum := range a.sums {
		if a.have[i] || seen[sum] {
			continue
		}
		seen[sum] = true
		if n := len(list); n > 0 && list[n-1].end == i && i-list[n-1].next < longest {
			list[n-1].end++
			continue
		}
		list = append(list, run{i, i + 1})
	}
	slices.Reverse(list) // workers take runs from the end
	return list
}

// source is a remote source of artifact data.
type source interface {
	// open returns a reader for size bytes at off.
	open(ctx context.Context, off, size int64) (io.ReadCloser, error)
	// stallTimeout returns how long to wait for data.
	stallTimeout() time.Duration
	// traffic attributes n bytes to this source.
	traffic(n int64) Traffic
}

// peer is another host that holds the artifact.
type peer struct {
	store   *Store
	address string
	request *hostpb.ReadArtifactRequest
	conn    *grpc.ClientConn
}

func (p *peer) stallTimeout() time.Duration { return p.store.stall.peer }
func (p *peer) traffic(n int64) Traffic     { return Traffic{Wire: n, Peers: n} }

func (p *peer) open(ctx context.Context, off, size int64) (io.ReadCloser, error) {
	s, err := hostpb.NewHostServiceClient(p.conn).ReadArtifact(ctx, &hostpb.ReadArtifactRequest{ArtifactId: p.request.GetArtifactId(), Token: p.request.GetToken(), Sha256: p.request.GetSha256(), Offset: off, SizeBytes: size})
	if err != nil {
		return nil, err
	}
	return io.NopCloser(&stream{s: s}), nil // canceling ctx closes the stream
}

// stream adapts a ReadArtifact stream to io.Reader.
type stream struct {
	s    grpc.ServerStreamingClient[hostpb.ReadArtifactResponse]
	rest []byte
}

func (s *stream) Read(b []byte) (int, error) {
	for len(s.rest) == 0 {
		resp, err := s.s.Recv()
		if err != nil {
			return 0, err
		}
		s.rest = resp.GetData()
	}
	n := copy(b, s.rest)
	s.rest = s.rest[n:]
	return n, nil
}

// storeSource is the origin as a source of chunks.
type storeSource struct {
	*origin
	stall time.Duration
}

func (s *storeSource) stallTimeout() time.Duration { return s.stall }
func (s *storeSource) traffic(n int64) Traffic     { return Traffic{Wire: n} }

func (s *storeSource) open(ctx context.Context, off, size int64) (io.ReadCloser, error) {
	resp, err := s.get(ctx, byteRange(off, size))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusPartialContent && rangeStart(resp) == off && !isJSON(resp) {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode < 300 && !isJSON(resp) {
		return nil, fmt.Errorf("%w: the store did not serve a range request for artifact %s: HTTP status %d", errUnusableManifest, s.id, resp.StatusCode)
	}
	return nil, responseError(resp, s.id)
}

// fetcher distributes an assembly's missing chunks among its sources.
type fetcher struct {
	a     *assembly
	store *storeSource
	packs *packLinks

	mu       sync.Mutex
	runs     []run
	peers    []*peer // peers that have not failed
	nextPeer int
}

// fetchRemote downloads the missing chunks peer-to-peer (P2P) from other hosts,
// and from the store once no peer can supply them.
func (a *assembly) fetchRemote(ctx context.Context, r *hostpb.EnsureArtifactRequest) (err error) {
	c := &fetcher{a: a, store: &storeSource{a.store.origin(r), a.store.stall.origin}, packs: &packLinks{store: a.store, request: r}, runs: a.runs(spanBytes)}
	if len(c.runs) == 0 {
		return nil
	}
	workers := maxConcurrentSpans
	if a.inPacks {
		if c.packs.left = maxLayouts; len(r.GetPeers()) == 0 && c.packs.source(ctx) != nil {
			workers, c.runs = maxConcurrentPackSpans, a.runs(packSpanBytes)
		}
	}
	peers, err := a.store.dial(r)
	if err != nil {
		return err
	}
	defer func() {
		for _, p := range peers {
			err = errors.Join(err, p.conn.Close())
		}
	}()
	c.peers = slices.Clone(peers)
	group, ctx := errgroup.WithContext(ctx)
	for range min(workers, len(c.runs)) {
		group.Go(func() error { return c.work(ctx) })
	}
	return group.Wait()
}

func (s *Store) dial(r *hostpb.EnsureArtifactRequest) (list []*peer, err error) {
	for _, at := range r.GetPeers()[:min(len(r.GetPeers()), maxPeers)] {
		conn, err := grpc.NewClient("passthrough:///"+at, s.tls.DialAnyHost(s.token)...)
		if err != nil {
			for _, p := range list {
				_ = p.conn.Close() // nothing was sent
			}
			return nil, fault.Wrap(fault.InvalidInput, err, "peer %.80q of artifact %s", at, r.GetArtifactId())
		}
		list = append(list, &peer{store: s, address: at, conn: conn, request: &hostpb.ReadArtifactRequest{ArtifactId: r.GetArtifactId(), Token: r.GetPeerToken(), Sha256: r.GetSha256()}})
	}
	return list, nil
}

// take returns the next run and the peer to fetch it from. A nil peer means the store.
func (c *fetcher) take() (r run, from *peer, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.runs)
	if n == 0 {
		return r, nil, false
	}
	r, c.runs = c.runs[n-1], c.runs[:n-1]
	if len(c.peers) > 0 {
		c.nextPeer++
		from = c.peers[c.nextPeer%len(c.peers)]
	}
	return r, from, true
}

// dropPeer requeues the rest of a run and stops using the failed peer.
func (c *fetcher) dropPeer(ctx context.Context, p *peer, rest run, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.runs = append(c.runs, rest)
	at := slices.Index(c.peers, p)
	if at < 0 {
		return // another worker already dropped it
	}
	c.peers = slices.Delete(c.peers, at, at+1)
	c.a.store.log.WarnContext(ctx, "failed to download from a peer; continuing without it", slog.String("peer", p.address), slog.String("artifact_id", c.a.id), slog.String("error", cause.Error()))
}

// work fetches runs until the queue is empty.
func (c *fetcher) work(ctx context.Context) error {
	buf := make([]byte, c.a.chunk)
	for {
		r, p, ok := c.take()
		if !ok {
			return nil
		}
		if p == nil {
			if err := c.fetchFromStore(ctx, r, buf); err != nil {
				return err
			}
			continue
		}
		_, err := c.a.fetch(ctx, p, &r, buf)
		switch {
		case err == nil:
		case ctx.Err() != nil, errors.Is(err, errWriteChunk):
			return err
		default:
			c.dropPeer(ctx, p, r, err)
		}
	}
}

// fetchFromStore tries the packs once, and then the origin.
func (c *fetcher) fetchFromStore(ctx context.Context, r run, buf []byte) error {
	if packs := c.packs.source(ctx); packs != nil {
		_, err := c.a.fetch(ctx, packs, &r, buf)
		if err == nil || ctx.Err() != nil || errors.Is(err, errWriteChunk) {
			return err
		}
		c.packs.failed(ctx, packs, err)
	}
	err := retry(ctx, func() (int64, error) { return c.a.fetch(ctx, c.store, &r, buf) })
	if errors.Is(err, errChecksum) {
		return fmt.Errorf("%w: %w", errUnusableManifest, err)
	}
	return err
}

// fetch downloads the chunks of r, advancing r.next after each.
func (a *assembly) fetch(ctx context.Context, from source, r *run, buf []byte) (received int64, err error) {
	ctx, alive, stop := withStallTimeout(ctx, from.stallTimeout())
	defer stop()
	first, _ := a.span(r.next)
	last, size := a.span(r.end - 1)
	body, err := from.open(ctx, first, last+size-first)
	if err != nil {
		return 0, transferError(ctx, err, a.id)
	}
	defer body.Close()
	in := &progressReader{r: body, alive: alive}
	for r.next < r.end {
		_, size := a.span(r.next)
		b := buf[:size]
		n, err := io.ReadFull(in, b)
		a.mu.Lock()
		a.got.add(from.traffic(int64(n)))
		a.mu.Unlock()
		if err != nil {
			return received, transferError(ctx, err, a.id)
		}
		if sum := a.sums[r.next]; sha256.Sum256(b) != sum {
			return received, fmt.Errorf("chunk %d of artifact %s: %w", r.next, a.id, errChecksum)
		}
		if err := a.place(a.sums[r.next], chunkCRC(a.sums[r.next], b), b, a.file); err != nil {
			return received, fmt.Errorf("%w: %w", errWriteChunk, err)
		}
		r.next++
		received += size
	}
	return received, nil
}
