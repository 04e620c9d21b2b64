package source

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// referenceKind is the type of source that a reference names.
type referenceKind uint8

const (
	registryImage referenceKind = iota
	ociLayout
	dockerArchive
)

var digestPattern = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)

// localRef is a parsed local reference: a path, and a tag or digest that selects an image there.
type localRef struct{ path, tag, digest string }

// classifyReference returns the kind of the reference. The localRef is empty for a registry.
func classifyReference(r Request) (referenceKind, localRef, error) {
	text := strings.TrimSpace(r.Reference)
	k := registryImage
	if rest, ok := strings.CutPrefix(text, "oci:"); ok {
		k, text = ociLayout, rest
	} else if rest, ok := strings.CutPrefix(text, "docker-archive:"); ok {
		k, text = dockerArchive, rest
	}
	if k == registryImage {
		return k, localRef{}, nil
	}
	if !r.Local {
		return k, localRef{}, &fault.Error{
			Code: fault.ImageRefInvalid, Message: "local image files are not accepted here",
			Remedy: "upload it with `paddock tpl create-from-image`, or push it to a registry; for an image named oci, use docker.io/library/oci",
		}
	}
	p, err := parseLocalRef(text)
	return k, p, err
}

// CutPath splits PATH[:NAME]. On Windows, the colon of a drive belongs to the path.
func CutPath(text string) (path, name string) {
	drive := len(filepath.VolumeName(text))
	path, name, _ = strings.Cut(text[drive:], ":")
	return text[:drive] + path, name
}

func parseLocalRef(text string) (localRef, error) {
	var p localRef
	if at := strings.LastIndex(text, "@sha256:"); at >= 0 {
		text, p.digest = text[:at], text[at+1:]
		if !digestPattern.MatchString(p.digest) {
			return localRef{}, fault.New(fault.ImageRefInvalid, "%.200q is not a sha256 digest", p.digest)
		}
	}
	p.path, p.tag = CutPath(text)
	if p.path == "" {
		return localRef{}, fault.New(fault.ImageRefInvalid, "the reference has no file or directory path")
	}
	return p, nil
}

// maxReferenceLength bounds the parser's errors, which repeat the whole reference.
const maxReferenceLength = 4096

// parseRegistryRef parses a registry reference. An http:// prefix requires that the registry is listed as
// insecure, https:// sets tlsOnly, and docker:// is ignored.
func parseRegistryRef(r Request) (name.Reference, error) {
	text, plain := strings.TrimSpace(r.Reference), false
	if len(text) > maxReferenceLength {
		return nil, fault.New(fault.ImageRefInvalid, "the reference is longer than %d bytes", maxReferenceLength)
	}
	for _, scheme := range []string{"docker://", "https://"} {
		text = strings.TrimPrefix(text, scheme)
	}
	if rest, ok := strings.CutPrefix(text, "http://"); ok {
		text, plain = rest, true
	}
	ref, err := name.ParseReference(text)
	if err != nil {
		if _, lowerErr := name.ParseReference(strings.ToLower(text)); lowerErr == nil {
			return nil, fault.New(fault.ImageRefInvalid, "an image name must be lowercase")
		}
		return nil, fault.Wrap(fault.ImageRefInvalid, err, "cannot parse the reference")
	}
	if d, ok := ref.(name.Digest); ok && !digestPattern.MatchString(d.DigestStr()) {
		return nil, fault.New(fault.ImageRefInvalid, "%.200q is not a sha256 digest", d.DigestStr())
	}
	registry := ref.Context().RegistryStr()
	listed := config.InsecureRegistry(r.InsecureRegistries, registry)
	switch {
	case plain && !listed:
		return nil, notListedError(fault.ImageRefInvalid, registry)
	case listed:
		return name.ParseReference(text, name.Insecure)
	}
	return ref, nil
}

// notListedError reports plain HTTP to an unlisted registry. The code depends on whether the reference
// asked for http:// or the registry offers nothing else.
func notListedError(code *fault.Code, registry string) error {
	return &fault.Error{
		Code: code, Message: "registry " + registry + " uses plain HTTP and is not listed as an insecure registry",
		Remedy: "add " + registry + " to templatecenter.insecure_registries, run `paddock image build` with --insecure-registry " + registry + ", or serve it over HTTPS",
	}
}

// wrapImageError adds the reference to err. Context errors are returned unchanged.
func wrapImageError(reference string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("image %.300q: %w", reference, err)
}

// wrapLayerError adds the layer to err. Context errors are returned unchanged.
func wrapLayerError(i int, digest string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("layer %d (%.80q): %w", i+1, digest, err)
}
