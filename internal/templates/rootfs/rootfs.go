// Package rootfs turns a container image into the ext4 image that sandboxes
// start from.
//
// The image is written directly from the layer streams. Layers are decoded concurrently and merged into an
// in-memory tree, while file contents go straight to their final blocks. Nothing is unpacked, so no
// privileges, mounts or external programs are needed.
//
// The output is deterministic: it does not depend on the host, CPU count, cache state or kind of source.
// The package must never leave temporary files behind, access a host path named by a layer, or hold file
// contents in memory.
package rootfs

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Format identifies the image layout. It must change whenever the same input would produce different bytes.
const Format = "ext4-stream-1"

// GuestPath is the path of the guest binary, relative to the image root.
const GuestPath = ".paddock/guest"

// Auth holds registry credentials. The zero value uses the docker configuration and falls back to anonymous
// access.
type Auth struct{ Username, Password string }

// Request describes an image to build.
type Request struct {
	// Reference is a registry reference, or a local oci:DIR[:TAG] or docker-archive:FILE[:TAG]. See package
	// source.
	Reference string
	// Local permits local references. It must be false for untrusted input.
	Local    bool
	Verified bool // see source.Request; only the diff ids of compressed layers are checked
	// Uncached bypasses the page cache when writing an image of verified, uncompressed layers. Use it if
	// the image will not be read in full.
	Uncached    bool
	KnownChunks *KnownChunks // for such an image; may be nil
	Blobs       source.Blobs // see source.Request
	Auth        Auth
	// InsecureRegistries are the registries that may be reached by plain HTTP,
	// as host:port, or host:* for every port of a host.
	InsecureRegistries []string
	// Tenant owns the image, and is empty for the operator. A tenant's build is untrusted (see
	// source.Request) and shares neither its content key nor cached layers, because a registry that the tenant
	// controls can claim any layer digest.
	Tenant           string
	TenantRegistries []string // see source.Request.PrivateRegistries
	Platform         string   // such as linux/amd64; defaults to this program's platform
	GuestPath        string   // guest binary to inject; optional
	// EgressCA is an optional PEM file of certificates to add to the image's trust stores.
	EgressCA string
	WorkDir  string // per-process scratch directory, cleaned by Sweep
	// Lookup means that the caller only identifies the image, and does not build it.
	Lookup bool
	// Cache stores layers pulled from registries, and may be shared within a process. Nil disables caching.
	Cache      *blobcache.Cache
	Registries *source.Registries // may be nil
	Limits     Limits
	Policy     Policy
	// Progress, if not nil, is called at the start of each phase and during downloads. Calls are serialized
	// and must return quickly.
	Progress func(Event)
	// Free returns the free bytes in a directory. It defaults to FreeBytes.
	Free func(dir string) (int64, error)
}

// Image is a resolved image. It is not safe for concurrent use and must be closed.
type Image struct {
	Reference       string // as requested
	Digest          string // of the platform's manifest
	Config          template.ImageConfig
	CompressedBytes int64 // total for all layers
	Layers          int

	req       Request
	cache     *blobcache.Cache // for unpacked layers; unlike req.Cache, also a tenant's
	src       *source.Image
	progress  *progress
	guestSum  string
	guestSize int64
	ca        []byte
}

// Resolve locates the image and reads its manifest and config. It returns the errors of source.Resolve,
// fault.ToolMissing if the guest binary is missing, and fault.InvalidInput for an invalid policy or
// certificate.
func Resolve(ctx context.Context, r Request) (*Image, error) {
	cache := r.Cache
	if r.Tenant != tenant.OperatorOwner {
		r.Cache = nil
	}
	im := &Image{Reference: r.Reference, req: r, cache: cache}
	if err := r.Policy.Check(); err != nil {
		return nil, err
	}
	var err error
	if r.GuestPath != "" {
		if im.guestSum, im.guestSize, err = sumFile(r.GuestPath); err != nil {
			return nil, fault.Wrap(fault.ToolMissing, err, "templatecenter.guest_binary")
		}
	}
	if r.EgressCA != "" {
		if im.ca, err = readCA(r.EgressCA); err != nil {
			return nil, err
		}
	}
	im.progress = &progress{report: r.Progress}
	im.src, err = source.Resolve(ctx, source.Request{
		Reference: r.Reference, Local: r.Local, Verified: r.Verified, Blobs: r.Blobs, Auth: source.Auth(r.Auth), InsecureRegistries: r.InsecureRegistries,
		Untrusted: r.Tenant != tenant.OperatorOwner, PrivateRegistries: r.TenantRegistries,
		Platform: r.Platform, Limits: r.Limits.Source, Cache: r.sourceCache(), Registries: r.Registries, Lookup: r.Lookup, Progress: im.progress.downloaded,
	})
	if err != nil {
		return nil, err
	}
	im.Digest, im.CompressedBytes, im.Layers = im.src.Digest, im.src.CompressedBytes, len(im.src.Layers)
	im.Config = runConfig(im.src.Config)
	im.progress.setTotal(im.CompressedBytes, im.Layers)
	return im, nil
}

// Close releases the image's connections and cached layers.
func (im *Image) Close() error { return im.src.Close() }

// ContentKey identifies the output of WriteTo.
func (im *Image) ContentKey() string {
	parts := slices.Concat([]string{im.src.ConfigDigest}, im.src.DiffIDs(), im.directories())
	imageSum := sha256.Sum256([]byte(strings.Join(parts, "\n")))
	return template.ContentKey(template.ContentInputs{
		Format: Format, ImageDigest: hex.EncodeToString(imageSum[:]), GuestSHA256: im.guestSum, CASHA256: im.CASHA256(), Policy: im.req.Policy.String(), Tenant: im.req.Tenant,
	})
}

// CASHA256 returns the digest of the injected certificates, or "" if there are none.
func (im *Image) CASHA256() string {
	if len(im.ca) == 0 {
		return ""
	}
	sum := sha256.Sum256(im.ca)
	return hex.EncodeToString(sum[:])
}

// GuestSHA256 returns the digest of the injected guest binary.
func (im *Image) GuestSHA256() string { return im.guestSum }

func sumFile(path string) (sum string, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return "", 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	h := sha256.New()
	if size, err = io.Copy(h, f); err != nil {
		return "", 0, err
	}
	return hex.EncodeToString(h.Sum(nil)), size, nil
}

// sourceCache returns a nil interface if r has no cache.
func (r Request) sourceCache() source.Cache {
	if r.Cache == nil {
		return nil
	}
	return r.Cache
}
