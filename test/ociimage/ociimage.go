// Package ociimage pushes images to the registries of tests, demos and benchmarks.
package ociimage

import (
	"context"
	"io"
	"os"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// File opens the tar archive at path.
func File(path string) tarball.Opener {
	return func() (io.ReadCloser, error) { return os.Open(path) }
}

// Push makes a root file system, given as a tar archive, an image for this machine's architecture,
// and pushes it to a registry that may lack TLS. The layer is compressed at gzipLevel.
func Push(ctx context.Context, reference string, files tarball.Opener, gzipLevel int, config v1.Config) error {
	return PushLayers(ctx, reference, gzipLevel, config, files)
}

// PushLayers is like [Push] for an image with several layers, the lowest first.
func PushLayers(ctx context.Context, reference string, gzipLevel int, config v1.Config, layers ...tarball.Opener) error {
	ref, err := name.ParseReference(reference, name.Insecure)
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: config})
	if err != nil {
		return err
	}
	for _, files := range layers {
		layer, err := tarball.LayerFromOpener(files, tarball.WithCompressionLevel(gzipLevel))
		if err != nil {
			return err
		}
		if image, err = mutate.AppendLayers(image, layer); err != nil {
			return err
		}
	}
	return remote.Write(ref, image, remote.WithContext(ctx))
}
