package statefiles

import (
	"bufio"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/statelink"
)

// A host tries each pack once with the master's link. After any failure the master relays that pack's chunks, so it
// alone retries, follows a pack that was trimmed, and decides that a copy is damaged.

const (
	packLanes    = 4
	stallTimeout = 30 * time.Second
)

// sealedPacks has an element for each pack that the uploads of this process hold in memory.
var sealedPacks = make(chan struct{}, 2*packLanes)

var errStalled = fmt.Errorf("no data was transferred for %s", stallTimeout)

// progress calls alive after each read.
type progress struct {
	io.Reader
	alive func()
}

func (p progress) Read(b []byte) (int, error) {
	defer p.alive()
	return p.Reader.Read(b)
}

// exchange sends a request to a link of the store, and passes the body of a response with the wanted status to read.
// The result never has the link.
func exchange(store *http.Client, q *http.Request, status int, read func(io.Reader) error) *hostpb.StoreFailure {
	ctx, cancel := context.WithCancelCause(q.Context())
	defer cancel(nil)
	timer := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer timer.Stop()
	alive := func() { timer.Reset(stallTimeout) }
	if q = q.WithContext(ctx); q.Body != nil {
		q.Body = io.NopCloser(progress{q.Body, alive})
	}
	failed := func(err error, lasting bool) *hostpb.StoreFailure {
		if u, ok := errors.AsType[*url.Error](err); ok {
			err = u.Err
		}
		if errors.Is(context.Cause(ctx), errStalled) {
			err, lasting = errStalled, true
		}
		return &hostpb.StoreFailure{Cause: fmt.Sprintf("%s %s: %v", q.Method, q.URL.Host, err), Lasting: lasting}
	}
	resp, err := store.Do(q)
	if err != nil { // a busy store may close the connection
		return failed(err, !errors.Is(err, unix.EPIPE) && !errors.Is(err, unix.ECONNRESET) && !errors.Is(err, io.EOF))
	}
	defer resp.Body.Close()
	if got := resp.StatusCode; got != status {
		temporary := got >= http.StatusInternalServerError || slices.Contains([]int{http.StatusNotFound, http.StatusRequestTimeout, http.StatusTooManyRequests}, got)
		return failed(fmt.Errorf("HTTP status %d", got), !temporary)
	}
	if err := read(progress{resp.Body, alive}); err != nil {
		return failed(err, false)
	}
	return nil
}

func newRequest(ctx context.Context, method, link string, body io.Reader) (*http.Request, error) {
	q, err := http.NewRequestWithContext(ctx, method, link, body)
	if err != nil {
		return nil, fault.New(fault.InvalidInput, "the master sent an invalid link")
	}
	return q, nil
}

// packSender answers the master's requests to store packs.
type packSender struct {
	ctx   context.Context // ends with the upload
	store *http.Client
	state statelink.State
	read  func(position int, use func(packed []byte) error) error
	ready sync.Map // number to *sealedPack
}

// sealedPack is in a file in memory, because an upload must also work on a full disk.
type sealedPack struct {
	file    *os.File
	size    int64
	md5     []byte
	release func()
}

func (s *packSender) answer(ask *hostpb.StatePack) (*hostpb.StatePack, error) {
	if p, ok := s.ready.LoadAndDelete(ask.GetNumber()); ok {
		return s.put(p.(*sealedPack), ask.GetUrl())
	}
	if err := s.state.CheckPack(ask); err != nil {
		return nil, err
	}
	select {
	case sealedPacks <- struct{}{}:
	case <-s.ctx.Done():
		return nil, context.Cause(s.ctx)
	}
	fd, err := unix.MemfdCreate("pack", unix.MFD_CLOEXEC)
	if err != nil {
		<-sealedPacks
		return nil, err
	}
	p := &sealedPack{file: os.NewFile(uintptr(fd), "pack")} // a descriptor is not negative
	free := func() {
		_ = p.file.Close() // it is temporary
		<-sealedPacks
	}
	stop := context.AfterFunc(s.ctx, free)
	p.release = func() {
		if stop() {
			free()
		}
	}
	s.ready.Store(ask.GetNumber(), p)
	return s.seal(p, ask)
}

func (s *packSender) seal(p *sealedPack, ask *hostpb.StatePack) (*hostpb.StatePack, error) {
	key, err := chunks.PackKey(config.Secret(ask.GetKey()))
	if err != nil {
		return nil, err
	}
	answer, digest := &hostpb.StatePack{}, md5.New()
	add := func(sealed []byte, crc uint32) error {
		answer.Sizes, answer.Checksums = append(answer.Sizes, uint32(len(sealed))), append(answer.Checksums, crc)
		p.size += int64(len(sealed))
		_, err := io.MultiWriter(p.file, digest).Write(sealed)
		return err
	}
	for _, at := range ask.GetPositions() {
		if err := s.read(int(at), func(packed []byte) error { return s.state.Index[at].Seal(key, packed, add) }); err != nil {
			return nil, err
		}
	}
	p.md5 = digest.Sum(nil)
	answer.Md5 = p.md5
	return answer, nil
}

func (s *packSender) put(p *sealedPack, link string) (*hostpb.StatePack, error) {
	defer p.release()
	q, err := newRequest(s.ctx, http.MethodPut, link, io.NewSectionReader(p.file, 0, p.size))
	if err != nil {
		return nil, err
	}
	q.ContentLength = p.size
	q.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(p.md5))
	return &hostpb.StatePack{Failure: exchange(s.store, q, http.StatusOK, func(io.Reader) error { return nil })}, nil
}

// readPacks gets what it can of the wanted chunks from the store, and returns the others.
func (r *Receiver) readPacks(ctx context.Context, wants [][]int32) ([][]int32, error) {
	if len(r.State.Packs) == 0 {
		return wants, nil
	}
	index, got := make(map[chunks.Ref]int, len(wants)), make([]atomic.Bool, len(wants))
	for i, positions := range wants {
		index[r.State.Index[positions[0]]] = i
	}
	var hopeless atomic.Bool
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(packLanes)
	for _, p := range r.State.Packs {
		var slots []int
		for slot, at := range p.GetPositions() {
			if _, wanted := index[r.State.Index[at]]; wanted {
				slots = append(slots, slot)
			}
		}
		group.Go(func() error {
			if len(slots) == 0 || hopeless.Load() || running.Err() != nil {
				return running.Err()
			}
			failure, err := r.readPack(running, p, slots, func(c chunks.Ref, packed []byte) error {
				err := r.write(wants[index[c]], packed)
				got[index[c]].Store(err == nil)
				return err
			})
			if failure.GetLasting() && !hopeless.Swap(true) {
				r.Link.NoteFailure(failure)
			}
			return err
		})
	}
	err := group.Wait()
	var rest [][]int32
	for i, positions := range wants {
		if !got[i].Load() {
			rest = append(rest, positions)
		}
	}
	return rest, err
}

// readPack passes some slots of a pack to use, with one request. Its error is that of use or of the link.
func (r *Receiver) readPack(ctx context.Context, p *hostpb.StatePack, slots []int, use func(chunks.Ref, []byte) error) (_ *hostpb.StoreFailure, fatal error) {
	answer, err := r.Link.Ask(ctx, &hostpb.StatePack{Number: p.GetNumber()})
	if err != nil {
		return nil, err
	}
	key, err := chunks.PackKey(config.Secret(answer.GetKey()))
	if err != nil {
		return nil, err
	}
	q, err := newRequest(ctx, http.MethodGet, answer.GetUrl(), nil)
	if err != nil {
		return nil, err
	}
	offsets, sizes, last := p.GetOffsets(), p.GetSizes(), slots[len(slots)-1]
	q.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", offsets[slots[0]], offsets[last]+sizes[last]-1))
	failure := exchange(r.Store, q, http.StatusPartialContent, func(body io.Reader) error {
		in, at := bufio.NewReaderSize(body, 32<<10), offsets[slots[0]]
		for _, slot := range slots {
			if _, err := in.Discard(int(offsets[slot] - at)); err != nil {
				return err
			}
			c := r.State.Index[p.GetPositions()[slot]]
			if err := c.ReadSealed(in, sizes[slot], key, func(packed []byte) error { fatal = use(c, packed); return fatal }); err != nil {
				return err
			}
			at = offsets[slot] + sizes[slot]
		}
		return nil
	})
	return failure, fatal
}
