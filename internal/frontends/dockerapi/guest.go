package dockerapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	maxGuestResponse = 16 << 20 // bytes of JSON
	// heldLong is how long a connection must have lasted for its loss to count as a new outage.
	heldLong = time.Second

	phaseCrashed = "crashed"
)

// errRemoved means that a client of Docker's API has removed the container's sandbox.
var errRemoved = errors.New("the container was removed")

// guest calls the guest of one sandbox, over connections that the master forwards.
type guest struct {
	ctx       context.Context // ends with the container
	api       *client.Client
	sandboxID string
	token     string
	transport *http.Transport
	finalCode atomic.Pointer[int] // the exit code that the server which removed the container had seen
	down      atomic.Bool         // a call is being repeated, and none has reached the sandbox since
}

// newGuest returns a guest whose connections close when ctx ends.
func newGuest(ctx context.Context, api *client.Client, sandbox *client.Sandbox) *guest {
	g := &guest{ctx: ctx, api: api, sandboxID: sandbox.SandboxID, token: sandbox.AccessToken}
	g.transport = &http.Transport{
		MaxIdleConnsPerHost: 3, IdleConnTimeout: 10 * time.Second, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, err := api.DialPort(ctx, g.sandboxID, containerlink.Port)
			if err != nil {
				return nil, err
			}
			return tunnel{conn}, nil
		},
	}
	return g
}

// tunnel makes a forwarded connection a net.Conn. An http.Transport needs neither its addresses nor deadlines.
type tunnel struct{ *client.PortConn }

func (tunnel) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (tunnel) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (tunnel) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (tunnel) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (tunnel) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }

// guestError is an error with which the guest responded.
type guestError struct{ error }

func (e guestError) Unwrap() error { return e.error }

// call sends in as JSON, and decodes the response into out, which may be nil.
func (g *guest) call(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return g.exchange(ctx, http.MethodPost, path, io.NewSectionReader(bytes.NewReader(body), 0, int64(len(body))), decodeInto(out))
}

func decodeInto(out any) func(io.Reader) error {
	return func(r io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(r, maxGuestResponse))
		if err != nil {
			return interrupted(err)
		}
		if out != nil && json.Unmarshal(data, out) != nil {
			return fault.New(fault.RuntimeFailed, "the guest sent a malformed response")
		}
		return nil
	}
}

// interrupted gives the error of a broken connection a code, unless it has one.
func interrupted(err error) error {
	if _, coded := errors.AsType[*fault.Code](err); coded {
		return err
	}
	return fault.Wrap(fault.GuestUnreachable, err, "the connection to the sandbox was interrupted")
}

// exchange sends a request, whose body may be nil, and passes the response to receive. It repeats both while
// Paddock may yet reach the sandbox.
func (g *guest) exchange(ctx context.Context, method, path string, body *io.SectionReader, receive func(io.Reader) error) error {
	var failedAt time.Time
	for delays := backoff.New(5*time.Millisecond, time.Second); ; {
		var connectedAt atomic.Pointer[time.Time]
		traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
			connectedAt.Store(new(time.Now()))
			g.down.Store(false)
		}})
		err := g.attempt(traced, method, path, body, receive)
		if err == nil || ctx.Err() != nil || g.ctx.Err() != nil {
			return err
		}
		if at := connectedAt.Load(); failedAt.IsZero() || at != nil && time.Since(*at) > heldLong {
			failedAt = time.Now()
			delays.Reset()
		}
		again, err := g.diagnose(ctx, err)
		if again {
			g.down.Store(true)
		}
		if !again || time.Since(failedAt) >= patience || delays.Wait(ctx) != nil {
			return err
		}
	}
}

func (g *guest) attempt(ctx context.Context, method, path string, body *io.SectionReader, receive func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://guest"+path, nil)
	if err != nil {
		return err
	}
	if body != nil && body.Size() > 0 {
		req.Body = io.NopCloser(io.NewSectionReader(body, 0, body.Size()))
		req.ContentLength = body.Size()
	}
	req.Header.Set(containerlink.HeaderToken, g.token)
	resp, err := g.transport.RoundTrip(req)
	if err != nil {
		return interrupted(err)
	}
	defer resp.Body.Close()
	code := resp.Header.Get(containerlink.HeaderCode)
	switch {
	case resp.StatusCode < http.StatusMultipleChoices:
		return receive(checkedBody{resp})
	case resp.StatusCode == http.StatusNotFound && code == "":
		return fault.New(fault.GuestOutdated, "the guest of sandbox %s is too old for this container", g.sandboxID)
	case resp.StatusCode == http.StatusUnauthorized && path != containerlink.PathCreate && method == http.MethodPost:
		return fault.New(fault.RuntimeFailed, "the access token of sandbox %s has changed", g.sandboxID)
	}
	var failure struct{ Message string }
	if err := decodeInto(&failure)(resp.Body); err != nil {
		return err
	}
	return guestError{fault.FromName(fault.Clip(code, 100), resp.StatusCode, failure.Message)}
}

// checkedBody ends with the error in a response's trailer, if there is one.
type checkedBody struct{ *http.Response }

func (b checkedBody) Read(p []byte) (int, error) {
	n, err := b.Body.Read(p)
	if err == io.EOF && b.Trailer.Get(containerlink.TrailerError) != "" { //nolint:errorlint // only the body's own end has a trailer
		err = guestError{fault.New(fault.ArchiveRefused, "the files cannot be copied: %.600s", b.Trailer.Get(containerlink.TrailerError))}
	}
	return n, err
}

// diagnose reports whether a call into the sandbox is worth repeating. If the sandbox has ended, it replaces err
// with the reason.
func (g *guest) diagnose(ctx context.Context, err error) (again bool, _ error) {
	if errors.Is(err, fault.SandboxNotFound) {
		return false, err
	}
	if _, answered := errors.AsType[guestError](err); answered || !errors.Is(err, fault.SandboxGone) && !errors.Is(err, fault.SandboxNotReady) {
		// A port that is not open, or a connection that was canceled, belongs to a sandbox that is pausing or ending.
		return transient(err) || !answered && (errors.Is(err, fault.PortNotOpen) || errors.Is(err, fault.Cancelled)), err
	}
	sandbox, lookupErr := g.api.GetSandbox(ctx, g.sandboxID)
	switch {
	case lookupErr == nil && sandbox.Phase == phaseCrashed:
		return false, fault.New(fault.RuntimeFailed, "its sandbox %s has crashed (%s)", g.sandboxID, sandbox.Reason)
	case lookupErr == nil && isAsleep(sandbox) && sharedFailure(sandbox) == nil:
		return false, asleepError{sandbox}
	case lookupErr != nil || !hasEnded(sandbox) && !isAsleep(sandbox):
		return true, err
	case sharedFailure(sandbox) != nil:
		return false, sharedFailure(sandbox)
	case sandbox.Labels[labelRemoved] != "":
		if code, err := strconv.Atoi(sandbox.Labels[labelRemoved]); err == nil {
			g.finalCode.Store(&code)
		}
		return false, errRemoved
	}
	return false, &fault.Error{
		Code: fault.SandboxGone, Message: "its sandbox " + g.sandboxID + " has ended (" + sandbox.Reason + ")", Remedy: "run its job again",
	}
}

func hasEnded(s *client.Sandbox) bool {
	return s.Status == client.SandboxTerminating || s.Status == client.SandboxTerminated
}
