package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"os"
	"os/exec"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// push makes an image of one layer and puts it where the rig's Paddock finds it.
func push(ctx context.Context, image string, files tarball.Opener) {
	bench.Check(ociimage.Push(ctx, image, files, gzip.NoCompression, v1.Config{}))
}

// unpack writes the files of a layer into a new directory.
func unpack(ctx context.Context, files tarball.Opener, dir string) {
	bench.Check(os.MkdirAll(dir, 0o755))
	in := bench.Must(files())
	defer in.Close()
	c := exec.CommandContext(ctx, "tar", "-x", "-C", dir)
	c.Stdin = in
	if out, err := c.CombinedOutput(); err != nil {
		bench.Check(fmt.Errorf("tar: %w: %s", err, out))
	}
}
