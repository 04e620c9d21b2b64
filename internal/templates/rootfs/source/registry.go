package source

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxRedirects  = 10
	maxErrorBytes = 1000 // bytes of a registry's message quoted in an error
)

var retryableStatuses = []int{http.StatusRequestTimeout, http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// registry is an authenticated client for one repository.
type registry struct {
	repo      name.Repository
	limits    Limits
	transport *registryTransport
	client    *http.Client

	shared *Registries
}

func openRegistry(ctx context.Context, r Request, want platform) (*Image, error) {
	ref, err := parseRegistryRef(r)
	if err != nil {
		return nil, err
	}
	if r.Registries == nil {
		r.Registries = &Registries{}
	}
	var failures []string
	for _, mirror := range r.Registries.mirrorsOf(ref.Context(), r.InsecureRegistries) {
		im, err := openRepository(ctx, mirror, ref.Identifier(), r.throughMirror(mirror), want)
		if err == nil || ctx.Err() != nil {
			return im, err
		}
		failures = append(failures, mirror.RegistryStr()+": "+fault.Of(err).Name)
	}
	im, err := openRepository(ctx, ref.Context(), ref.Identifier(), r, want)
	if err != nil && len(failures) > 0 {
		err = fmt.Errorf("after the mirrors failed (%s): %w", strings.Join(failures, ", "), err)
	}
	return im, err
}

// throughMirror returns r for a mirror, which never gets the credentials for the registry. The
// operator chose the mirror, so an untrusted request may reach it too.
func (r Request) throughMirror(mirror name.Repository) Request {
	r.Auth, r.PrivateRegistries = Auth{}, append(slices.Clip(r.PrivateRegistries), mirror.RegistryStr())
	return r
}

func newRegistry(repo name.Repository, r Request) (o *registry, err error) {
	o = &registry{repo: repo, limits: r.Limits, shared: r.Registries}
	o.transport, err = newRegistryTransport(repo.RegistryStr(), r)
	return o, err
}

func openRepository(ctx context.Context, repo name.Repository, identifier string, r Request, want platform) (*Image, error) {
	o, err := newRegistry(repo, r)
	if err != nil {
		return nil, err
	}
	im, err := o.image(ctx, identifier, r, want)
	if err != nil {
		return nil, errors.Join(err, o.close())
	}
	im.cache, im.Remote = r.Cache, true
	return im, nil
}

func (o *registry) image(ctx context.Context, identifier string, r Request, want platform) (*Image, error) {
	if err := o.login(ctx, r.Auth); err != nil {
		return nil, err
	}
	d, err := o.manifest(ctx, identifier)
	if err != nil {
		return nil, err
	}
	m, err := choose(ctx, o, r.Limits, want, d)
	if err != nil {
		return nil, err
	}
	return o.load(ctx, m, want, r.Lookup)
}

// login performs the registry's authentication handshake. Credentials go only to the registry's host and to
// the token server that it names.
func (o *registry) login(ctx context.Context, a Auth) error {
	ctx, cancel := o.withRequestTimeout(ctx)
	defer cancel()
	auth := authn.Authenticator(&authn.Basic{Username: a.Username, Password: a.Password})
	if a == (Auth{}) && o.transport.untrusted {
		auth = authn.Anonymous
	} else if a == (Auth{}) {
		var err error
		if auth, err = savedLogin(ctx, o.repo); err != nil {
			return fault.Wrap(fault.ImageDenied, err, "credentials for %s", o.repo.RegistryStr())
		}
	}
	retrying := transport.NewRetry(o.transport,
		transport.WithRetryBackoff(transport.Backoff{Duration: retryDelay, Factor: 2, Steps: maxAttempts}),
		transport.WithRetryPredicate(isTransient),
		transport.WithRetryStatusCodes(retryableStatuses...))
	t, err := transport.NewWithContext(ctx, o.repo.Registry, auth, rateLimited{retrying, o.repo.RegistryStr(), &o.shared.passedLimits}, []string{o.repo.Scope(transport.PullScope)})
	if err != nil {
		return o.classifyError(ctx, err)
	}
	o.client = &http.Client{Transport: t, CheckRedirect: func(_ *http.Request, via []*http.Request) error {
		if len(via) >= maxRedirects {
			return fmt.Errorf("stopped after %d redirects", maxRedirects)
		}
		return nil
	}}
	return nil
}

// isTransient reports whether a retry may succeed after err.
func isTransient(err error) bool {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	var temporary interface{ Temporary() bool }
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET) ||
		errors.As(err, &temporary) && temporary.Temporary()
}

// withRequestTimeout bounds a request with a small response. Blob downloads use an idle timeout instead.
func (o *registry) withRequestTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, requestTimeout, fault.New(fault.RegistryUnavailable, "registry %s: no complete response within %s", o.repo.RegistryStr(), requestTimeout))
}

func acceptManifests() http.Header {
	return http.Header{"Accept": {strings.Join([]string{ociIndex, dockerList, ociManifest, dockerManifest}, ", ")}}
}

// getManifest downloads a manifest or index by tag or digest.
func (o *registry) getManifest(ctx context.Context, identifier string) (document, error) {
	resp, err := o.send(ctx, http.MethodGet, "manifests", identifier, acceptManifests())
	if err != nil {
		return document{}, o.classifyError(ctx, err)
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, o.limits.Manifest+1))
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return document{}, o.classifyError(ctx, err)
	}
	if int64(len(b)) > o.limits.Manifest {
		return document{}, fault.New(fault.ManifestTooLarge, "manifest %.200q is larger than the limit of %d bytes", identifier, o.limits.Manifest)
	}
	d := document{b, servedType(resp.Header.Get("Content-Type")), DigestOf(b)}
	if digestPattern.MatchString(identifier) && d.digest != identifier {
		return document{}, fault.New(fault.ImageInvalid, "manifest %s: digest mismatch: got %s", identifier, d.digest)
	}
	return d, nil
}

// send requests a manifest or a blob. Any status other than 200 and 206 is an error.
func (o *registry) send(ctx context.Context, method, what, id string, h http.Header) (*http.Response, error) {
	u := url.URL{Scheme: o.repo.Scheme(), Host: o.repo.RegistryStr(), Path: "/v2/" + o.repo.RepositoryStr() + "/" + what + "/" + id}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header = h
	resp, err := o.client.Do(req)
	if err != nil {
		return nil, err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, nil
}

func (o *registry) close() error {
	o.transport.next.CloseIdleConnections()
	return nil
}

// classifyError converts a request error to a fault, distinguishing a rejected request, an unavailable
// registry and an invalid image.
func (o *registry) classifyError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if coded, ok := errors.AsType[*fault.Error](err); ok {
		return coded
	}
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fault.Wrap(fault.RegistryCertificate, redactedError{untrusted}, "registry %s", o.repo.RegistryStr())
	}
	// The library tries both schemes on the registry's own host, so the real failure may be that of TLS.
	if plain, ok := errors.AsType[*plainHTTPError](err); ok && (plain.host != o.repo.RegistryStr() || errors.Is(err, http.ErrSchemeMismatch)) {
		if o.transport.tlsOnly {
			return &fault.Error{
				Code: fault.RegistryUnavailable, Message: "the reference says https://, but " + plain.host + " uses plain HTTP",
				Remedy: "serve the registry over HTTPS, or omit https:// to allow plain HTTP to a host in templatecenter.insecure_registries",
			}
		}
		return notListedError(fault.RegistryUnavailable, plain.host)
	}
	redacted := redactedError{err}
	if respErr, ok := errors.AsType[*transport.Error](err); ok {
		return fault.Wrap(o.responseCode(respErr), redacted, "registry %s", o.repo.RegistryStr())
	}
	return fault.Wrap(fault.RegistryUnavailable, redacted, "registry %s", o.repo.RegistryStr())
}

func (o *registry) responseCode(e *transport.Error) *fault.Code {
	path := ""
	if e.Request != nil {
		path = e.Request.URL.Path
	}
	switch manifest := strings.Contains(path, "/manifests/"); {
	case e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden:
		return fault.ImageDenied
	case e.StatusCode == http.StatusNotFound && manifest:
		return fault.ImageNotFound
	case e.StatusCode == http.StatusNotFound && strings.Contains(path, "/blobs/"):
		return fault.ImageInvalid // the manifest refers to a missing blob
	case e.StatusCode == http.StatusBadRequest && manifest:
		return fault.ImageRefInvalid
	}
	return fault.RegistryUnavailable
}

// redactedError truncates a remote error and removes URL queries, which may contain signatures.
type redactedError struct{ error }

func (b redactedError) Unwrap() error { return b.error }

func (b redactedError) Error() string {
	if e, ok := errors.AsType[*url.Error](b.error); ok {
		if u, err := url.Parse(e.URL); err == nil && u.RawQuery != "" {
			u.RawQuery = "..."
			e.URL = u.Redacted()
		}
	}
	text := strings.ReplaceAll(b.error.Error(), aliasSuffix, "")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes] + "..."
	}
	return text
}

// Retry and timeout settings. Tests override them.
var (
	retryDelay     = 200 * time.Millisecond
	idleTimeout    = time.Minute     // longest wait for the next byte of a blob
	requestTimeout = 2 * time.Minute // for a manifest or a login, including retries
)
