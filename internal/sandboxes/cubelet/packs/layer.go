package packs

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// reportName starts the name of the file that lists what a recovery has left out.
const reportName = "paddock-damaged-files"

// Damage names the files whose contents are lost.
type Damage struct {
	Files  []string
	Report string // the file of the layer that lists them
}

// String names the first few.
func (d Damage) String() string {
	const examples = 3
	if len(d.Files) <= examples {
		return fmt.Sprintf("%.100q", d.Files)
	}
	return fmt.Sprintf("%.100q and %d more", d.Files[:examples], len(d.Files)-examples)
}

// body is the body of a tar entry, which a layer can refer to without reading it.
type body struct {
	io.Reader
	view view
}

// bodyOf also completes the header of a file with holes.
func (a *Area) bodyOf(e entry) *body {
	b, spans := &body{}, make([]layer.Span, len(e.spans))
	for i, s := range e.spans {
		spans[i] = s.Span
	}
	if holes := layer.DescribeHoles(e.Header, spans); holes != nil {
		b.view.add(bytes.NewReader(holes), 0, int64(len(holes)))
	}
	for _, s := range e.spans {
		b.view.add(a, s.at, s.Length)
	}
	b.Reader = b.view.reader()
	return b
}

// Layer returns the files as a layer, which is readable until Close. Only its headers take space, in
// the directory scratch. Reading a damaged file fails.
func (a *Area) Layer(ctx context.Context, scratch string) (*io.SectionReader, error) {
	return a.archive(scratch, func(add layer.Visitor) error {
		return a.eachEntry(ctx, func(e entry) error { return add(e.Header, a.bodyOf(e)) })
	})
}

func (a *Area) archive(scratch string, entries func(add layer.Visitor) error) (*io.SectionReader, error) {
	var v view
	a.spool.dir = scratch
	out := viewWriter{&v, &a.spool}
	err := entries(layer.Converter(func(h *tar.Header, contents io.Reader) error {
		if err := tar.NewWriter(out).WriteHeader(h); err != nil || h.Size == 0 {
			return err
		}
		if b, ok := contents.(*body); ok {
			for _, p := range b.view.parts {
				v.add(p.from, p.at, p.length)
			}
		} else if _, err := io.CopyN(out, contents, h.Size); err != nil {
			return err
		}
		_, err := out.Write(make([]byte, -h.Size&(tarBlock-1)))
		return err
	}))
	if err == nil {
		err = tar.NewWriter(out).Close()
	}
	return v.reader(), err
}

// viewWriter appends to a view.
type viewWriter struct {
	view  *view
	spool *spool
}

func (w viewWriter) Write(p []byte) (int, error) {
	w.view.add(w.spool, w.spool.size(), int64(len(p)))
	return w.spool.Write(p)
}

// addIntact adds the intact files, and a report of the others.
func (a *Area) addIntact(ctx context.Context, add layer.Visitor) (d Damage, _ error) {
	lost, taken := map[string]bool{}, map[string]bool{}
	var report []byte
	err := a.eachEntry(ctx, func(e entry) error {
		name, contents := layer.Clean(e.Name), a.bodyOf(e)
		if strings.HasPrefix(name, reportName) {
			taken["/"+name] = true
		}
		if _, err := io.Copy(io.Discard, contents.view.reader()); err == nil && (e.Typeflag != tar.TypeLink || !lost[layer.Clean(e.Linkname)]) {
			return add(e.Header, contents)
		}
		if lost[name] = true; runtime.IsGenerated(name) {
			return nil
		}
		d.Files, report = append(d.Files, "/"+name), fmt.Appendf(report, "%q\n", "/"+name)
		// Without a whiteout, the template's version of the file would appear.
		return add(&tar.Header{Name: name, Typeflag: tar.TypeChar}, bytes.NewReader(nil))
	})
	if err != nil || len(d.Files) == 0 {
		return d, err
	}
	d.Report = "/" + reportName + ".txt"
	for n := 2; taken[d.Report]; n++ {
		d.Report = fmt.Sprintf("/%s-%d.txt", reportName, n)
	}
	return d, add(&tar.Header{Name: d.Report, Typeflag: tar.TypeReg, Mode: 0o644, Size: int64(len(report)), ModTime: time.Now()}, bytes.NewReader(report))
}

// WriteLayer writes the intact files of the area in dir to path, and names the others. The caller removes
// path, also after an error. It fails unless reserve bytes stay free.
func WriteLayer(ctx context.Context, dir, path string, reserve int64) (d Damage, _ error) {
	a, err := Open(dir)
	if err != nil {
		return d, err
	}
	defer a.Close()
	archive, err := a.Layer(ctx, filepath.Dir(path))
	if problem := diskbudget.Problem(filepath.Dir(path), archive.Size()+reserve); problem != "" {
		return d, fault.New(fault.DiskFull, "unpacking %d MiB of saved files: %s", archive.Size()>>20, problem)
	}
	if err == nil {
		err = WriteFile(ctx, path, archive)
	}
	if !errors.Is(err, fault.MemoryImageDamaged) {
		return d, err
	}
	archive, err = a.archive(filepath.Dir(path), func(add layer.Visitor) (err error) {
		d, err = a.addIntact(ctx, add)
		return err
	})
	if err != nil {
		return d, err
	}
	return d, WriteFile(ctx, path, archive)
}

// WriteFile copies a derived file to path.
func WriteFile(ctx context.Context, path string, from io.Reader) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // ends the copy
	// The wrapper hides ReadFrom, which would use a small buffer.
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, from, new(batch)[:])
	return errors.Join(ctx.Err(), err, f.Close())
}
