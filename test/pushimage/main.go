// Command pushimage makes an image of one layer from a tar file and pushes it
// to a registry, as the demo and the tests need one: there is no public
// registry to pull from.
package main

import (
	"compress/gzip"
	"context"
	"fmt"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/ociimage"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: pushimage ROOTFS.tar REFERENCE")
		os.Exit(2)
	}
	config := v1.Config{Cmd: []string{"/bin/bash"}, Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
	if err := ociimage.Push(context.Background(), os.Args[2], ociimage.File(os.Args[1]), gzip.BestSpeed, config); err != nil {
		fmt.Fprintln(os.Stderr, "pushimage:", err)
		os.Exit(1)
	}
}
