// Command writecontext writes the build context of the starter base to standard output, as tar archives
// one after another. `make package` builds the base of the container image from it.
//
// usage: writecontext ARCH
package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"

	"github.com/paddock-dev/paddock/internal/templates/starter"
	"github.com/paddock-dev/paddock/internal/templates/starter/debian"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func main() {
	if err := write(context.Background(), os.Args[len(os.Args)-1]); err != nil {
		fmt.Fprintln(os.Stderr, "writecontext:", err)
		os.Exit(1)
	}
}

func write(ctx context.Context, arch string) error {
	mirror, err := debian.ParseMirror(cmp.Or(os.Getenv("DEBIAN_MIRROR"), starter.DefaultMirror))
	if err != nil {
		return fmt.Errorf("DEBIAN_MIRROR: %w", err)
	}
	var security *url.URL
	if address := cmp.Or(os.Getenv("DEBIAN_SECURITY_MIRROR"), starter.DefaultSecurityMirror); address != "none" {
		if security, err = debian.ParseMirror(address); err != nil {
			return fmt.Errorf("DEBIAN_SECURITY_MIRROR: %w", err)
		}
	}
	base, err := starter.Find(template.StarterBase)
	if err != nil {
		return err
	}
	sets, err := base.Resolve(ctx, arch, mirror, security)
	if err != nil {
		return err
	}
	for _, set := range sets {
		if err := set.Write(ctx, os.Stdout, func(*debian.Package) {}); err != nil {
			return err
		}
	}
	return starter.WriteScripts(os.Stdout)
}
