package dockerapi

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const (
	ignoreFile    = ".dockerignore"
	maxDockerfile = 1 << 20 // bytes
	maxFileLinks  = 8       // on the way to the Dockerfile
)

// buildContext is the archive that a client has sent for a build.
type buildContext struct{ spool }

func entryName(name string) string { return path.Clean("/" + name)[1:] }

// text returns a file, or nil if the context lacks it.
func (b *buildContext) text(name string) (text []byte, _ error) {
	for range maxFileLinks {
		link := ""
		err := b.each(func(h *tar.Header, content io.Reader) (err error) {
			switch {
			case entryName(h.Name) != name:
			case h.Typeflag == tar.TypeSymlink:
				link = path.Join(path.Dir(name), h.Linkname)
			case h.Typeflag == tar.TypeLink:
				link = h.Linkname
			case h.Size > maxDockerfile:
				err = invalid("%s is larger than %d MiB", name, maxDockerfile>>20)
			case h.Typeflag == tar.TypeReg:
				text, err = io.ReadAll(textfile.NewReader(content))
			}
			return err
		})
		if name = entryName(link); err != nil || link == "" {
			return text, err
		}
	}
	return nil, nil
}

// dockerfile returns the Dockerfile, and the entries that clients send only for the builder's sake.
func (b *buildContext) dockerfile(given string) (_ string, excluded map[string]bool, _ error) {
	name := cmp.Or(entryName(given), "Dockerfile")
	text, err := b.text(name)
	if text == nil && err == nil && given == "" {
		name = "dockerfile"
		text, err = b.text(name)
	}
	if text == nil && err == nil {
		err = invalid("Cannot locate specified Dockerfile: %.300s", cmp.Or(given, "Dockerfile"))
	}
	if err != nil {
		return "", nil, err
	}
	ignore, err := b.text(ignoreFile)
	patterns, _ := ignorefile.ReadAll(bytes.NewReader(ignore)) // The client has applied them.
	excluded = map[string]bool{}
	for _, name := range []string{name, ignoreFile} {
		excluded[name], _ = patternmatcher.MatchesOrParentMatches(name, patterns) // likewise
	}
	return string(text), excluded, err
}

// write writes the context without owners and access times, so that unchanged files make an upload that the server has already.
func (b *buildContext) write(w io.Writer, excluded map[string]bool) error {
	out := tar.NewWriter(w)
	err := b.each(func(h *tar.Header, content io.Reader) error {
		if excluded[entryName(h.Name)] || h.Typeflag == tar.TypeXGlobalHeader {
			return nil
		}
		if err := out.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, Mode: h.Mode, ModTime: h.ModTime}); err != nil {
			return err
		}
		_, err := io.Copy(out, content)
		return err
	})
	if err != nil {
		return err
	}
	return out.Close()
}

// upload gives the server the context, unless that has it, and returns its reference.
func (b *buildContext) upload(ctx context.Context, api *client.Client, excluded map[string]bool) (string, error) {
	sum, size := sha256.New(), int64(0)
	if err := b.write(writerFunc(func(data []byte) (int, error) {
		size += int64(len(data))
		return sum.Write(data)
	}), excluded); err != nil {
		return "", err
	}
	ref := fmt.Sprintf("sha256:%x", sum.Sum(nil))
	_, err := retry(ctx, patience, func() (client.Upload, error) {
		if u, err := api.GetUpload(ctx, ref); !errors.Is(err, fault.UploadNotFound) {
			return u, err
		}
		r, w := io.Pipe()
		written := make(chan struct{})
		go func() {
			defer close(written)
			_ = w.CloseWithError(b.write(w, excluded)) // never fails
		}()
		defer func() { <-written }()
		defer r.Close()
		return api.PutUpload(ctx, ref, r, size)
	})
	return ref, err
}
