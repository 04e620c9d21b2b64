package node

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	// unavailableTimeout is how long a request is retried while the gateway reports that it is unavailable.
	unavailableTimeout = 2 * time.Minute
	// maxAttempts limits the transfers that fail on a working link. Those interrupted by a lost link are
	// not counted.
	maxAttempts = 3
)

var (
	errLinkLost = errors.New("the link to the controller was lost")
	errTransfer = errors.New("the transfer failed")
	errDigest   = errors.New("the download does not have the expected SHA-256 digest")
)

// gateway sends requests to the controller, over whichever gateway link is current.
type gateway struct {
	changed notifier
	mu      sync.Mutex
	link    *gatewayLink
}

type gatewayLink struct {
	conn *http.ClientConn
	done <-chan struct{}
}

func (l *gatewayLink) lost() bool {
	select {
	case <-l.done:
		return true
	default:
		return l.conn.Err() != nil
	}
}

// classify wraps err to indicate whether a lost link caused it.
func (l *gatewayLink) classify(err error) error {
	if broken := (*net.OpError)(nil); l.lost() || errors.As(err, &broken) {
		return errLinkLost
	}
	return fmt.Errorf("%w: %w", errTransfer, err)
}

// serve makes conn the current link, until ctx ends.
func (g *gateway) serve(ctx context.Context, conn net.Conn) {
	client, err := nodelink.NewGatewayConn(ctx, conn)
	if err != nil {
		return
	}
	defer client.Close()
	g.mu.Lock()
	if ctx.Err() == nil { // else a newer link has replaced this one already
		g.link = &gatewayLink{conn: client, done: ctx.Done()}
	}
	g.mu.Unlock()
	g.changed.notify()
	<-ctx.Done()
}

func (g *gateway) await(ctx context.Context) (*gatewayLink, error) {
	for {
		changed := g.changed.next()
		g.mu.Lock()
		link := g.link
		g.mu.Unlock()
		if link != nil && !link.lost() {
			return link, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// gatewayRequest is a request that can be sent more than once.
type gatewayRequest struct {
	method, path, query string
	header              http.Header
	size                int64
	body                func() io.ReadCloser // not called if size is 0
}

func (r gatewayRequest) build(ctx context.Context) *http.Request {
	request := &http.Request{
		Method: r.method, URL: &url.URL{Scheme: "http", Host: "gateway", Path: r.path, RawQuery: r.query},
		Header: r.header, ContentLength: r.size,
	}
	if request.Header == nil {
		request.Header = http.Header{}
	}
	if r.size > 0 {
		request.Body = r.body()
	}
	return request.WithContext(ctx)
}

// do returns the response to r. It waits while there is no link, and repeats r if the link is lost
// before the response starts or if the gateway asks for that. Errors of the request and of the
// response's body match errLinkLost or errTransfer.
func (g *gateway) do(ctx context.Context, r gatewayRequest) (*http.Response, error) {
	var waited time.Duration
	for delay := backoff.New(20*time.Millisecond, 2*time.Second); ; {
		link, err := g.await(ctx)
		if err != nil {
			return nil, err
		}
		response, err := link.conn.RoundTrip(r.build(ctx))
		pause := delay.Next()
		switch {
		case err != nil:
			if err = link.classify(err); !errors.Is(err, errLinkLost) {
				return nil, err
			}
		case response.StatusCode == http.StatusServiceUnavailable && response.Header.Get(nodelink.HeaderError) != "" && waited < unavailableTimeout:
			_ = response.Body.Close()
			waited += pause
		default:
			response.Body = linkBody{response.Body, link}
			return response, nil
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}

type linkBody struct {
	io.ReadCloser
	link *gatewayLink
}

func (b linkBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // as io.Reader defines it
		err = b.link.classify(err)
	}
	return n, err
}

// retryTransfer repeats transfer after a lost link, and a few times after other failures in transit.
func retryTransfer(ctx context.Context, transfer func() error) error {
	for failures, delay := 0, backoff.New(50*time.Millisecond, 2*time.Second); ; {
		err := transfer()
		if errors.Is(err, errTransfer) {
			failures++
		} else if !errors.Is(err, errLinkLost) {
			return err
		}
		if failures == maxAttempts || delay.Wait(ctx) != nil {
			return err
		}
	}
}

// call sends a request, and decodes its response into out unless that is nil.
func (g *gateway) call(ctx context.Context, r gatewayRequest, out any) error {
	return retryTransfer(ctx, func() error {
		response, err := g.do(ctx, r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		switch {
		case response.StatusCode != http.StatusOK:
			return rejection(response)
		case out == nil:
			return nil
		}
		return json.NewDecoder(response.Body).Decode(out)
	})
}

// post is call with a JSON body.
func (g *gateway) post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return g.call(ctx, gatewayRequest{
		method: http.MethodPost, path: path, size: int64(len(body)), body: func() io.ReadCloser { return io.NopCloser(bytes.NewReader(body)) },
	}, out)
}

// rejection reads the error in a response of the gateway.
func rejection(response *http.Response) error {
	var e nodelink.Error
	if response.Header.Get(nodelink.HeaderError) == "" {
		return fmt.Errorf("%w: status %d", errTransfer, response.StatusCode)
	}
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&e) != nil || e.Code == "" {
		e = nodelink.Error{Code: response.Header.Get(nodelink.HeaderError), Message: "the gateway responded with " + response.Status}
	}
	e.Message = fault.Clip(e.Message, maxErrorMessage)
	return &e
}

// download passes the body at path to consume, again if the transfer is cut. The body must have at
// most limit bytes and, unless digest is empty, that SHA-256 digest. A damaged transfer is reported
// in place of the error that it caused in consume.
func (g *gateway) download(ctx context.Context, path, digest string, limit int64, consume func(io.Reader) error) error {
	return retryTransfer(ctx, func() error {
		response, err := g.do(ctx, gatewayRequest{method: http.MethodGet, path: path})
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return rejection(response)
		}
		hash := sha256.New()
		body := io.TeeReader(http.MaxBytesReader(nil, response.Body, limit), hash)
		consumeErr := consume(body)
		if isDiskFull(consumeErr) || errors.Is(consumeErr, errPreloaded) {
			return consumeErr
		}
		if _, err := io.Copy(io.Discard, body); err != nil {
			return err
		}
		if digest != "" && hex.EncodeToString(hash.Sum(nil)) != digest {
			return errDigest
		}
		return consumeErr
	})
}

// upload stores an object, whose bytes write produces, possibly more than once.
func (g *gateway) upload(ctx context.Context, route string, object nodelink.Object, write func(io.Writer) error) error {
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request := gatewayRequest{
		method: http.MethodPut, path: route + object.Key,
		header: http.Header{nodelink.HeaderSHA256: {object.SHA256}}, size: int64(object.Size),
		body: func() io.ReadCloser {
			r, w := io.Pipe()
			context.AfterFunc(ctx, func() { _ = r.Close() })
			writers.Go(func() { w.CloseWithError(write(w)) })
			return r
		},
	}
	return retryTransfer(ctx, func() error {
		response, err := g.do(ctx, request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode/100 == 2 || response.StatusCode == http.StatusPreconditionFailed { // an earlier attempt stored it
			return nil
		}
		return rejection(response)
	})
}
