package transfer

import (
	"context"
	"crypto/md5"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// relayFor is how long a master relays for a host that could not use the store, or for a store that failed its probe.
const relayFor = 10 * time.Minute

// links is what a master has learned about direct transfers.
type links struct {
	relayUntil sync.Map // host.ID to time.Time

	probing  sync.Mutex
	checked  bool      // the store checks the content of presigned uploads
	probedAt time.Time // if it does not
}

// direct gives one transfer's host the links and keys of single packs.
type direct struct {
	*Service
	host    host.Record
	failure atomic.Pointer[hostpb.StoreFailure] // a lasting one
}

func (s *Service) newDirect(h host.Record) *direct { return &direct{Service: s, host: h} }

// s3 returns nil for a directory. The store must have been opened.
func (d *direct) s3() *blob.S3 {
	d.mu.Lock()
	defer d.mu.Unlock()
	s3, _ := d.blobs.(*blob.S3)
	return s3
}

func (d *direct) lifetime() time.Duration {
	return min(d.cfg.Store.S3.PresignFor, chunks.MaxLinkLifetime)
}

func (d *direct) allowed() bool {
	if until, ok := d.links.relayUntil.Load(d.host.ID); ok && time.Now().Before(until.(time.Time)) {
		return false
	}
	d.links.relayUntil.Delete(d.host.ID)
	return d.s3() != nil && d.cfg.Store.S3.Presign
}

// mayPut reports whether hosts may upload through links. That also requires a store that refuses other content than was
// signed. A host could otherwise use its link to change a copy after its publication.
func (d *direct) mayPut(ctx context.Context) bool {
	if !d.allowed() {
		return false
	}
	l := &d.links
	l.probing.Lock()
	defer l.probing.Unlock()
	if !l.checked && time.Since(l.probedAt) > relayFor {
		var err error
		if l.checked, err = d.s3().ChecksSignedPuts(ctx); err == nil && !l.checked {
			l.probedAt = time.Now()
			d.cfg.Log.WarnContext(ctx,
				"the object store refuses presigned uploads or ignores their Content-MD5; uploads of saved state pass through the master")
		}
	}
	return l.checked
}

func (d *direct) note(f *hostpb.StoreFailure) {
	if f.GetLasting() {
		d.failure.Store(f)
	}
}

// succeeded ends a transfer. If the host has failed where the master has not, the store was not the cause.
func (d *direct) succeeded(ctx context.Context) {
	if f := d.failure.Load(); f != nil {
		d.links.relayUntil.Store(d.host.ID, time.Now().Add(relayFor))
		d.cfg.Log.WarnContext(ctx, "a host cannot use the object store; its saved state passes through the master",
			slog.String("host_id", string(d.host.ID)), slog.String("error", fault.Clip(f.GetCause(), 300)))
	}
}

// putter returns the chunks.Source.Put of an upload.
func (d *direct) putter(link *statelink.Link) func(context.Context, chunks.Outgoing) (chunks.Index, error) {
	var packs atomic.Uint32
	return func(ctx context.Context, p chunks.Outgoing) (slots chunks.Index, _ error) {
		if d.failure.Load() != nil {
			return nil, nil
		}
		ask := &hostpb.StatePack{Number: packs.Add(1), Key: p.Secret.Reveal()}
		for _, at := range p.Positions {
			ask.Positions = append(ask.Positions, uint32(at))
		}
		sealed, err := link.Ask(ctx, ask)
		if err != nil {
			return nil, err
		}
		var size int64
		for i, n := range sealed.GetSizes()[:min(len(sealed.GetSizes()), len(sealed.GetChecksums()))] {
			slots = append(slots, chunks.Ref{Size: n, CRC: sealed.GetChecksums()[i]})
			size += int64(n)
		}
		if len(slots) != len(p.Positions) || size > p.MaxBytes || len(sealed.GetMd5()) != md5.Size {
			return nil, fault.New(fault.InvalidInput, "host %s described another pack than it was asked for", d.host.ID)
		}
		url, err := d.s3().SignPut(ctx, p.Object, size, sealed.GetMd5(), d.lifetime())
		if err != nil {
			return nil, err
		}
		result, err := link.Ask(ctx, &hostpb.StatePack{Number: ask.GetNumber(), Url: url})
		d.note(result.GetFailure())
		if err != nil || result.GetFailure() != nil {
			return nil, err
		}
		return slots, nil
	}
}

// offer returns the packs of an install, and the statelink.Sender.Answer that gives their links.
func (d *direct) offer(
	ctx context.Context, packs []chunks.Incoming,
) (offered []*hostpb.StatePack, answer func(*hostpb.StatePack) (*hostpb.StatePack, error)) {
	for i, p := range packs {
		offered = append(offered, &hostpb.StatePack{Number: uint32(i), Positions: p.Positions, Offsets: p.Offsets, Sizes: p.Sizes})
	}
	return offered, func(ask *hostpb.StatePack) (*hostpb.StatePack, error) {
		if int(ask.GetNumber()) >= len(packs) {
			return nil, fault.New(fault.InvalidInput, "host %s asked for a pack that was not offered", d.host.ID)
		}
		p := packs[ask.GetNumber()]
		url, _, err := d.s3().Sign(ctx, http.MethodGet, p.Object, nil, d.lifetime())
		return &hostpb.StatePack{Key: p.Secret.Reveal(), Url: url}, err
	}
}
