package blob

import (
	"cmp"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
)

// NewS3 returns the store in c's bucket, without contacting it. It returns fault.BadConfig if
// no source of credentials is configured.
func NewS3(c config.S3, ns Namespace) (*S3, error) {
	return newS3(c, ns, &http.Transport{
		DialContext:           (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout:   10 * time.Second,
		ResponseHeaderTimeout: requestTimeout,
		MaxIdleConnsPerHost:   16,
		IdleConnTimeout:       time.Minute,
		DisableCompression:    true, // ranges must refer to the stored bytes
	})
}

func newS3(c config.S3, ns Namespace, transport *http.Transport) (*S3, error) {
	host, secure := c.Address()
	endpoint := url.URL{Host: host}
	region := cmp.Or(c.Region, regionOf(endpoint))
	routed := outbound.Route(transport)
	creds, err := newCredentials(c, region, routed)
	if err != nil {
		return nil, err
	}
	lookup := minio.BucketLookupDNS
	// An IP address has no subdomains, and a wildcard certificate covers only one label.
	if c.PathStyle || net.ParseIP(endpoint.Hostname()) != nil || secure && strings.Contains(c.Bucket, ".") {
		lookup = minio.BucketLookupPath
	}
	client, err := minio.New(host, &minio.Options{
		Creds: creds, Secure: secure, Region: region, BucketLookup: lookup, MaxRetries: maxTries, Transport: confirming{routed},
	})
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "artifact_store.s3")
	}
	// The library would otherwise replace every AWS endpoint with its dual-stack twin.
	client.SetS3EnableDualstack(strings.Contains(host, ".dualstack."))
	return &S3{client: client, transport: confirming{routed}, bucket: c.Bucket, prefix: c.Prefix, ns: ns}, nil
}

// regionOf returns the default region of an endpoint. If it is empty, the library asks for the
// bucket's location.
func regionOf(endpoint url.URL) string {
	if !s3utils.IsAmazonEndpoint(endpoint) {
		return "us-east-1"
	}
	return cmp.Or(s3utils.GetRegionFromURL(endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
}
