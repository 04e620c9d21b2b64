package client_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// answering responds without a network.
type answering struct{}

func (answering) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"ret": {"ret_code": 200}}`))}, nil
}

func TestAKeyLeavesWithoutTLSOnlyByAgreement(t *testing.T) {
	health := func(address string, options ...client.Option) error {
		return client.New(address, "key", append(options, client.WithHTTPClient(&http.Client{Transport: answering{}}))...).Health(t.Context())
	}
	const remote = "http://paddock.invalid"
	if err := health(remote); !errors.Is(err, fault.InvalidInput) {
		t.Errorf("by default: %v", err)
	}
	err := errors.Join(health(remote, client.WithInsecureHTTP()), health("https://paddock.invalid"), health("http://[::1]:1"))
	t.Setenv("PADDOCK_INSECURE_HTTP", "true")
	if err := errors.Join(err, health(remote)); err != nil {
		t.Error(err)
	}
}
