// Package source resolves a container image and provides its layers, from a registry, an OCI layout
// directory or a docker save archive.
//
// All input is untrusted. The package rejects ambiguous documents, content that exceeds its limits, and
// data that does not match its digest. It must never leak credentials to a host other than the registry,
// reach a private address that was not allowed, or use a path from an image as a local path.
package source

import (
	"context"
	"io"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Auth holds registry credentials. The zero value uses the Docker configuration, and falls back to
// anonymous access.
type Auth struct{ Username, Password string }

// Request names an image and specifies how to access it.
type Request struct {
	// Reference is a registry reference (alpine:3, reg.example:5000/app@sha256:...) or a local one:
	//
	//	oci:DIR[:TAG or @sha256:...]
	//	docker-archive:FILE[:REPOSITORY:TAG]
	//
	// DIR and FILE must not contain a colon.
	Reference string
	// Local allows local references. Leave it false for references from remote users, who could otherwise
	// read local files.
	Local bool
	// Lookup means that the caller only identifies the image. A config that an earlier pull read is then not downloaded.
	Lookup bool
	// Verified means that the caller has made the image and checked its layers, so Open does not.
	Verified bool
	// Archive, if not nil, is read instead of the FILE of a docker-archive reference. Resolve takes
	// over closing it.
	Archive *os.File
	// Blobs, if not nil, has the image, whose Reference is then any text that ends in @ and the
	// digest of its OCI manifest.
	Blobs Blobs
	Auth  Auth
	// InsecureRegistries lists the registries that may use plain HTTP, as host:port or host:*. Redirect
	// targets and token servers at private addresses must be listed too, unless they are on the registry's
	// own host.
	InsecureRegistries []string
	// Untrusted means that the requester has no privileges on this machine. Local registry logins are not
	// used, and the only private addresses dialed are those of PrivateRegistries, which has the same format
	// as InsecureRegistries.
	Untrusted         bool
	PrivateRegistries []string
	Platform          string // such as linux/arm/v7; defaults to this program's
	Limits            Limits
	Registries        *Registries // nil: no mirrors and only the system's CAs
	// Cache stores layers from registries. If nil, they are streamed. Local layers are always read in
	// place.
	Cache Cache
	// Progress, if not nil, is called frequently with the bytes and layers received so far. Neither count
	// decreases. Calls are serialized and must return quickly.
	Progress func(bytes int64, layers int)
}

// Limits bounds the resources that an image may use. A zero field takes the default given in its comment.
type Limits struct {
	Layers      int   // number of layers; 512
	Manifest    int64 // bytes of a manifest or an index; 4 MiB
	Config      int64 // bytes of the config; 8 MiB
	Compressed  int64 // compressed bytes of all layers; 64 GiB
	ConfigItems int   // items per list in the config; 4096
	ConfigBytes int64 // bytes per list in the config; 1 MiB
	Window      int64 // bytes of a zstd window; 128 MiB
	// Ratio is the maximum compression ratio of a layer, enforced once the output exceeds Growth bytes; 200
	// and 1 GiB. Typical images expand 2 to 10 times. Zeros expand 1000 times and occur in legitimate
	// images (lastlog is 290 MB for UID 1,000,000), so small outputs are exempt.
	Ratio  int64
	Growth int64
}

// WithDefaults returns l with its unset fields set to their defaults.
func (l Limits) WithDefaults() Limits {
	setDefault(&l.Layers, 512)
	setDefault(&l.Manifest, 4<<20)
	setDefault(&l.Config, 8<<20)
	setDefault(&l.Compressed, 64<<30)
	setDefault(&l.ConfigItems, 4096)
	setDefault(&l.ConfigBytes, 1<<20)
	setDefault(&l.Window, 128<<20)
	setDefault(&l.Ratio, 200)
	setDefault(&l.Growth, 1<<30)
	return l
}

func setDefault[T int | int64](field *T, to T) {
	if *field <= 0 {
		*field = to
	}
}

// DevcontainerLabel is the label with an image's settings as a dev container.
const DevcontainerLabel = "devcontainer.metadata"

// Config holds an image's execution parameters. Its labels must not affect a sandbox.
type Config struct {
	Entrypoint, Cmd, Env []string
	WorkingDir, User     string
	ExposedPorts         []string // 80/tcp, sorted
	Volumes              []string // sorted
	Devcontainer         string   // the value of DevcontainerLabel
	HealthCheck          string   // the object Healthcheck in JSON, unless it is missing or turns the check off
	StopSignal           string
	Labels               map[string]string
	// Other names the remaining fields that the image sets to a value other than
	// the default, sorted.
	Other []string
}

// Layer describes one layer of an image.
type Layer struct {
	Digest string // digest of the compressed data
	// DiffID is the digest of the uncompressed tar stream, so it equals Digest for an uncompressed layer.
	// Open does not verify it; the caller must.
	DiffID      string
	Size        int64 // compressed size
	Compression Compression
}

// Image is a resolved image. It holds files, connections and cached layers until Close. It is safe for
// concurrent use.
type Image struct {
	Reference string // as requested
	// Digest is the digest of the platform's manifest. A docker archive has no manifest, so its digest is
	// derived from the config and the layers. That value is the same for every archive of the image, but
	// differs from a registry's.
	Digest string
	// ConfigDigest and the layers' DiffIDs identify the content regardless of source and compression.
	ConfigDigest    string
	Platform        string // from the config, such as linux/amd64
	Config          Config
	RawConfig       []byte // the JSON that ConfigDigest addresses
	Layers          []Layer
	CompressedBytes int64 // total for all layers
	Remote          bool  // the layers come from a registry

	origin   origin
	verified bool
	cache    Cache
	progress *progress
	pinned   pinnedLayers
}

// origin provides an image's manifests and blobs.
type origin interface {
	// manifest returns the manifest or index with that digest, verified.
	manifest(ctx context.Context, digest string) (document, error)
	// blob opens a blob. The caller must verify its digest and size.
	blob(ctx context.Context, digest string, size int64) (io.ReadCloser, error)
	close() error
}

// Resolve finds the image and reads its manifest and config.
//
// Errors: fault.ImageRefInvalid, ImageNotFound, ImageDenied, ImagePlatform, ImageInvalid,
// ManifestAmbiguous, ManifestTooLarge, ImageConfigRefused, LayerForeign, LayerMediaType, LayerDigest,
// ImageBytes, RegistryUnavailable, RegistryRedirect, RegistryRateLimited and RegistryCertificate.
func Resolve(ctx context.Context, r Request) (*Image, error) {
	want, err := parsePlatform(r.Platform)
	if err != nil {
		return nil, err
	}
	r.Limits = r.Limits.WithDefaults()
	im, err := open(ctx, r, want)
	if err != nil {
		return nil, wrapImageError(r.Reference, err)
	}
	im.Reference, im.verified, im.progress = r.Reference, r.Verified, newProgress(r.Progress, len(im.Layers))
	return im, nil
}

func open(ctx context.Context, r Request, want platform) (*Image, error) {
	if r.Blobs != nil {
		return openStored(ctx, r, want)
	}
	kind, rest, err := classifyReference(r)
	if err != nil {
		return nil, err
	}
	switch kind {
	case ociLayout:
		return openLayout(ctx, rest, r, want)
	case dockerArchive:
		return openArchive(ctx, rest, r, want)
	}
	return openRegistry(ctx, r, want)
}

// loadImage fetches the config of m, checks its platform and builds the Image.
func loadImage(ctx context.Context, from origin, l Limits, m manifest, want platform) (*Image, error) {
	raw, err := readBlob(ctx, from, m.config, l.Config)
	if err != nil {
		return nil, err
	}
	c, err := readConfig(raw, l)
	if err != nil {
		return nil, err
	}
	if err := c.checkPlatform(want); err != nil {
		return nil, err
	}
	im := &Image{Digest: m.digest, ConfigDigest: m.config.digest, Platform: c.platform.String(), Config: c.Config, RawConfig: raw, origin: from}
	return im, im.setLayers(m.layers, c.diffIDs, l)
}

// setLayers pairs the manifest's layers with the config's diff IDs and validates them.
func (im *Image) setLayers(list []descriptor, diffIDs []string, l Limits) error {
	if len(list) != len(diffIDs) {
		return fault.New(fault.LayerDigest, "its manifest has %d layers, its config %d", len(list), len(diffIDs))
	}
	for i, d := range list {
		compression, err := compressionOf(d)
		if err != nil {
			return wrapLayerError(i, d.digest, err)
		}
		im.Layers = append(im.Layers, Layer{Digest: d.digest, DiffID: diffIDs[i], Size: d.size, Compression: compression})
		if d.size > l.Compressed-im.CompressedBytes {
			return fault.New(fault.ImageBytes, "its compressed layers exceed %d bytes", l.Compressed)
		}
		im.CompressedBytes += d.size
		if compression == None && d.digest != diffIDs[i] {
			return wrapLayerError(i, d.digest, fault.New(fault.LayerDigest, "the layer is uncompressed, but the config has the different diff id %s", diffIDs[i]))
		}
	}
	return nil
}

// DiffIDs returns the layers' diff IDs, base layer first.
func (im *Image) DiffIDs() []string {
	var all []string
	for _, l := range im.Layers {
		all = append(all, l.DiffID)
	}
	return slices.Clip(all)
}
