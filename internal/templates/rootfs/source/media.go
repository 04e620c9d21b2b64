package source

import (
	"mime"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
)

// Compression is the compression format of a layer.
type Compression = compression.Format

// The formats that a layer may have.
const (
	None = compression.None
	Gzip = compression.Gzip
	Zstd = compression.Zstd
)

// Docker and OCI media types.
const (
	dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
	dockerList     = "application/vnd.docker.distribution.manifest.list.v2+json"
	dockerConfig   = "application/vnd.docker.container.image.v1+json"
	dockerForeign  = "application/vnd.docker.image.rootfs.foreign."

	ociManifest = "application/vnd.oci.image.manifest.v1+json"
	ociIndex    = "application/vnd.oci.image.index.v1+json"
	ociConfig   = "application/vnd.oci.image.config.v1+json"
	ociForeign  = "application/vnd.oci.image.layer.nondistributable."

	schema1 = "application/vnd.docker.distribution.manifest.v1" // prefix; also matches the signed form
)

// layerTypes maps the supported layer media types to their compression.
var layerTypes = map[string]Compression{
	"application/vnd.docker.image.rootfs.diff.tar":      None,
	"application/vnd.docker.image.rootfs.diff.tar.gzip": Gzip,
	"application/vnd.docker.image.rootfs.diff.tar.zstd": Zstd,
	"application/vnd.oci.image.layer.v1.tar":            None,
	"application/vnd.oci.image.layer.v1.tar+gzip":       Gzip,
	"application/vnd.oci.image.layer.v1.tar+zstd":       Zstd,
}

func isManifest(mediaType string) bool {
	return mediaType == dockerManifest || mediaType == ociManifest
}

func isIndex(mediaType string) bool { return mediaType == dockerList || mediaType == ociIndex }

func isConfig(mediaType string) bool { return mediaType == dockerConfig || mediaType == ociConfig }

// compressionOf returns a layer's compression. It rejects foreign, encrypted and unknown layers.
func compressionOf(d descriptor) (Compression, error) {
	switch {
	case d.external:
		return None, fault.New(fault.LayerForeign, "the layer has external URLs")
	case strings.HasPrefix(d.mediaType, dockerForeign), strings.HasPrefix(d.mediaType, ociForeign):
		return None, fault.New(fault.LayerForeign, "media type %.200q marks the layer as non-distributable", d.mediaType)
	case strings.HasSuffix(d.mediaType, "+encrypted"):
		return None, fault.New(fault.LayerMediaType, "the layer is encrypted (%.200q)", d.mediaType)
	}
	c, ok := layerTypes[d.mediaType]
	if !ok {
		return None, fault.New(fault.LayerMediaType, "media type %.200q is not an uncompressed, gzip or zstd tar archive", d.mediaType)
	}
	return c, nil
}

// servedType parses a Content-Type header. It returns "" for the generic types that static file servers
// send.
func servedType(header string) string {
	t, _, err := mime.ParseMediaType(header)
	if err != nil {
		t = strings.ToLower(strings.TrimSpace(header))
	}
	switch t {
	case "application/json", "application/octet-stream", "binary/octet-stream", "text/plain":
		return ""
	}
	return t
}
