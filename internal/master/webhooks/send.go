package webhooks

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
)

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 64 << 10
	secretPrefix   = "whsec_"
)

func newSecret() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never returns an error
	return secretPrefix + base64.StdEncoding.EncodeToString(key)
}

// signingKey returns the key of the Standard Webhooks signature, or nothing for a malformed secret.
func signingKey(secret string) []byte {
	encoded, standard := strings.CutPrefix(secret, secretPrefix)
	if !standard {
		return []byte(secret)
	}
	key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
	if err != nil {
		return nil
	}
	return key
}

// sendAll makes a round's attempts concurrently. Its error is the master's own, never the receiver's.
func (svc *Service) sendAll(ctx context.Context, r round) ([]eventdb.Attempt, error) {
	secret, err := svc.secrets.OpenWebhookSecret(ctx, r.hook.Owner, r.hook.ID, r.hook.Sealed)
	if err != nil {
		return nil, err
	}
	view, attempts := svc.feed.Viewer(ctx), make([]eventdb.Attempt, len(r.pending))
	var requests sync.WaitGroup
	for i, p := range r.pending {
		a, e := &attempts[i], view(p.Event)
		*a = eventdb.Attempt{ID: uuid.NewV7().String(), Event: p.Event, At: r.at, URL: r.hook.URL}
		if secret == "" {
			a.ErrorClass, a.Error = "signature_error", "the signing secret cannot be decrypted: set a new one"
			continue
		}
		requests.Go(func() {
			start := time.Now()
			status, err := svc.post(ctx, r.hook, secret, a.ID, e)
			a.Status, a.DurationMS = status, time.Since(start).Milliseconds()
			a.ErrorClass, a.Error = classify(status, err)
		})
	}
	requests.Wait()
	return attempts, ctx.Err()
}

// post sends one signed request. It follows no redirect, and keeps nothing of the response but its status.
func (svc *Service) post(ctx context.Context, h eventdb.Webhook, secret, attempt string, e client.Event) (status int, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := roleapi.WebhookBody(h.Types, e)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	now := strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, signingKey(secret))
	mac.Write(append([]byte(e.ID+"."+now+"."), body...))
	digest := sha256.Sum256(append([]byte(secret), body...))
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "User-Agent": {"paddock"},
		"Webhook-Id": {e.ID}, "Webhook-Timestamp": {now}, "Webhook-Signature": {"v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))},
		"E2b-Webhook-Id": {h.ID}, "E2b-Delivery-Id": {attempt},
		"E2b-Signature-Version": {"v1"}, "E2b-Signature": {base64.RawStdEncoding.EncodeToString(digest[:])},
	}
	resp, err := svc.transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponse) // only so that the connection can be reused
	return resp.StatusCode, nil
}

// classify describes a failure. It omits the text of network errors, which names the operator's addresses.
func classify(status int, err error) (class, message string) {
	var errno syscall.Errno
	var refusal *proxywire.Refusal
	switch {
	case err == nil && status/100 == 2:
		return "", ""
	case err == nil:
		return "http_error", "the receiver responded with status " + strconv.Itoa(status)
	case errors.Is(err, fault.AddressForbidden):
		return "request_error", "the URL leads to a loopback or private address: " + fault.AddressForbidden.Remedy
	case errors.As(err, &refusal):
		return "transport_error", refusal.Error()
	case errors.As(err, new(*net.DNSError)):
		return "dns_error", "the receiver's name did not resolve"
	case errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err):
		return "timeout", "no response within " + requestTimeout.String()
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "transport_error", "the receiver's certificate is untrusted, expired or for another name"
	case errors.As(err, &errno):
		return "transport_error", errno.Error()
	}
	return "transport_error", "the connection ended without an HTTP response"
}
