package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
)

// PullArtifact writes the layer with the given media type of an OCI artifact in a registry to w, and
// returns the digest of its manifest. r.Limits.Compressed bounds the layer. After an error, the caller
// must discard what was written.
func PullArtifact(ctx context.Context, r Request, mediaType string, w io.Writer) (digest string, err error) {
	r.Limits, r.Registries = r.Limits.WithDefaults(), cmp.Or(r.Registries, &Registries{})
	ref, err := parseRegistryRef(r)
	if err != nil {
		return "", err
	}
	o, err := newRegistry(ref.Context(), r)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, o.close()) }()
	if err := o.login(ctx, r.Auth); err != nil {
		return "", err
	}
	d, err := o.manifest(ctx, ref.Identifier())
	if err != nil {
		return "", err
	}
	var m struct{ Layers []json.RawMessage }
	if err := json.Unmarshal(d.bytes, &m); err != nil {
		return "", fault.Wrap(fault.ImageInvalid, err, "its manifest")
	}
	for _, raw := range m.Layers {
		layer, err := readDescriptor("layer", raw)
		switch {
		case err != nil:
			return "", err
		case layer.mediaType != mediaType:
			continue
		case layer.size > r.Limits.Compressed:
			return "", fault.New(fault.ImageBytes, "it has %d bytes, the limit is %d", layer.size, r.Limits.Compressed)
		}
		blob, err := o.blob(ctx, layer.digest, layer.size)
		if err != nil {
			return "", err
		}
		_, err = io.Copy(w, verify(blob, layer.digest, layer.size))
		return d.digest, errors.Join(err, blob.Close())
	}
	return "", fault.New(fault.ImageInvalid, "it has no layer of the type %s", mediaType)
}
