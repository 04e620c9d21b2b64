package templates

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const (
	// lookupTTL is how long a registry's response is reused, and so how late a moved tag or a revoked password is noticed.
	lookupTTL     = 10 * time.Second
	lookupTimeout = 5 * time.Minute
	// maxLookups limits the concurrent lookups of each tenant, so that its slow registry delays no other.
	maxLookups = 16
)

// imageLookups holds the running and the recent lookups of images in their registries.
type imageLookups struct {
	byRequest sync.Map // the hash of a roleapi.TCImageRequest to *imageLookup
	slots     sync.Map // tenant to chan struct{}
}

type imageLookup struct {
	done  chan struct{}
	image roleapi.TCImageResponse
	err   error
}

// lookUpImage returns the image that a reference names, which proves that the caller may read it. Only requests
// with the same tenant and credentials share a result.
func (svc *Service) lookUpImage(ctx context.Context, req roleapi.TCImageRequest) (none roleapi.TCImageResponse, _ error) {
	l, err := svc.startLookup(ctx, req)
	if err != nil {
		return none, err
	}
	select {
	case <-l.done:
		return l.image, l.err
	case <-ctx.Done():
		return none, fmt.Errorf("the lookup in its registry has not finished: %w", ctx.Err())
	}
}

func (svc *Service) startLookup(ctx context.Context, req roleapi.TCImageRequest) (*imageLookup, error) {
	all, key := &svc.lookups.byRequest, sha256.Sum256(fmt.Appendf(nil, "%q", req))
	if l, ok := all.Load(key); ok {
		return l.(*imageLookup), nil
	}
	stored, _ := svc.lookups.slots.LoadOrStore(req.Tenant, make(chan struct{}, maxLookups))
	slots := stored.(chan struct{})
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("the lookups of other images have not finished: %w", ctx.Err())
	}
	l := &imageLookup{done: make(chan struct{})}
	if other, joined := all.LoadOrStore(key, l); joined {
		<-slots
		return other.(*imageLookup), nil
	}
	svc.Tasks.Go(ctx, func(ctx context.Context) {
		if l.image, l.err = svc.resolveImage(ctx, req); l.err != nil {
			all.Delete(key)
		} else {
			time.AfterFunc(lookupTTL, func() { all.Delete(key) })
		}
		<-slots
		close(l.done)
	})
	return l, nil
}

// resolveImage calls the template center, and waits out its restart.
func (svc *Service) resolveImage(ctx context.Context, req roleapi.TCImageRequest) (roleapi.TCImageResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for start, retry := time.Now(), backoff.New(100*time.Millisecond, 2*time.Second); ; {
		image, err := svc.Center.ResolveImage(ctx, req)
		down := errors.Is(err, fault.PeerUnavailable) || errors.Is(err, fault.ServerStopping)
		if !down || time.Since(start) > centerCallTimeout || retry.Wait(ctx) != nil {
			return image, err
		}
	}
}
