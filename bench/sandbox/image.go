package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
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

func busybox() (io.ReadCloser, error) {
	path, err := service.Program("busybox")
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range []*tar.Header{
		{Name: "bin/", Typeflag: tar.TypeDir, Mode: 0o755},
		{Name: "bin/busybox", Typeflag: tar.TypeReg, Mode: 0o755, Size: int64(len(program))},
		{Name: "bin/true", Typeflag: tar.TypeSymlink, Linkname: "busybox"},
		{Name: "bin/sh", Typeflag: tar.TypeSymlink, Linkname: "busybox"},
	} {
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if h.Size > 0 {
			if _, err := w.Write(program); err != nil {
				return nil, err
			}
		}
	}
	return io.NopCloser(&b), w.Close()
}
