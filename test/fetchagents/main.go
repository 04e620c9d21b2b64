// Command fetchagents downloads known agents into the user's cache directory, so that the tests and the
// demo can add them without a network. Its arguments are their names; without any, it downloads all.
// With -latest DIR it builds the packages of their newest versions in DIR instead.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg/source"
)

// released has the pins of earlier releases, which the upgrade tests add with those releases.
var released = map[string][]source.Tarball{
	"amd64": {
		{Name: "opencode-linux-x64", Version: "1.19.5", Integrity: "sha512-i1qh7VooLGML9xX6ud93y0JA8j/1aPeDYRKjsmYXrJX1TjIWHgBBMkEbEJPZthpWbsJg//XfBgR6Kb7+NPaJiQ=="},
		{Name: "@zed-industries/codex-acp-linux-x64", Version: "0.16.0", Integrity: "sha512-xs5zZBLpJuciEbZNx6ZSNL0qCa9h3i/zWpj40sp6QtF+L4Ow/7qzHdBzboGhHdcz1jrLedfZeRFDA2Elj8TLMA=="},
	},
	"arm64": {
		{Name: "opencode-linux-arm64", Version: "1.19.5", Integrity: "sha512-u2HFRI6v1nNMVKiV34An8XrGBxJeZ+RCg2tYu3SqlGODKqKsr5RoEbaX1tnsfGb+rETh9AJVX9kS8dSZXPufsA=="},
		{Name: "@zed-industries/codex-acp-linux-arm64", Version: "0.16.0", Integrity: "sha512-8HaZGWVPVs1N6yqImLCKlnlcYTYc9BMCEhaVJk0ON9lyofhK9mOBBAHQndKC4Scqq5JLUHQIOyb8+jwHUe3hSQ=="},
	},
}

func main() {
	latest := flag.String("latest", "", "directory for NAME, a package, and NAME.json, its description")
	flag.Parse()
	var err error
	if *latest == "" {
		err = fetch(context.Background(), flag.Args())
	} else {
		for _, name := range flag.Args() {
			err = errors.Join(err, buildLatest(context.Background(), name, filepath.Join(*latest, name)))
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "fetchagents:", err)
		os.Exit(1)
	}
}

func progress(text string) { fmt.Fprintln(os.Stderr, text) }

func buildLatest(ctx context.Context, name, file string) error {
	pkg, err := source.Known(ctx, name, source.Options{Version: source.Latest, Progress: progress})
	if err != nil {
		return err
	}
	defer pkg.Close()
	content, readErr := io.ReadAll(pkg)
	description, err := json.Marshal(map[string]any{"version": pkg.Version, "sha256": pkg.SHA256, "protocols": pkg.Protocols})
	return errors.Join(readErr, err, os.WriteFile(file, content, 0o600), os.WriteFile(file+".json", description, 0o600))
}

func fetch(ctx context.Context, names []string) error {
	var all []source.Tarball
	if len(names) == 0 {
		names, all = source.Names(), released[runtime.GOARCH]
	}
	for _, name := range names {
		tarballs, err := source.Tarballs(ctx, name, source.Options{})
		if err != nil {
			return err
		}
		all = append(all, tarballs...)
	}
	for _, tarball := range all {
		f, err := tarball.Open(ctx, progress)
		if err != nil {
			return err
		}
		_ = f.Close()
	}
	return nil
}
