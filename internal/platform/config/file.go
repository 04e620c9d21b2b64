package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// fileReader applies a YAML file to settings. It reports every error with its line, instead of only the first.
type fileReader struct {
	path   string
	fields map[string]field
	from   sources
	errs   []error
}

// readFile applies the file at path to fields. If text is not nil, it is the file's content. An empty path
// does nothing.
func readFile(path string, text []byte, fields []field, from sources) []error {
	if path == "" {
		return nil
	}
	if text == nil {
		var err error
		if text, err = textfile.ReadFile(path); err != nil {
			return []error{fmt.Errorf("configuration file: %w", err)}
		}
	}
	r := newFileReader(path, fields, from)
	r.read(text)
	return r.errs
}

func newFileReader(path string, fields []field, from sources) *fileReader {
	r := &fileReader{path: path, fields: map[string]field{}, from: from}
	for _, f := range withAliases(fields) {
		r.fields[f.key] = f
	}
	return r
}

func (r *fileReader) read(text []byte) {
	root, err := input.Tree(text)
	if err != nil {
		r.errs = append(r.errs, fmt.Errorf("%s:%d: %s", r.path, err.Line, err.Message))
		return
	}
	r.section("", root)
}

func (r *fileReader) errorf(n *input.Node, format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf("%s:%d: %s", r.path, n.Line, fmt.Sprintf(format, args...)))
}

// section reads the keys under prefix, which is "" or ends with a dot. A section without settings changes nothing.
func (r *fileReader) section(prefix string, n *input.Node) {
	if n.Form != input.Map && n.Form != input.Null {
		r.errorf(n, "%s: must be a mapping of keys to values", cmp.Or(strings.TrimSuffix(prefix, "."), "the file"))
		return
	}
	for _, entry := range n.Items {
		key := prefix + entry.Key
		switch f, leaf := r.fields[key]; {
		case leaf:
			r.leaf(f, entry)
		case r.isSection(key):
			r.section(key+".", entry)
		default:
			r.errorf(entry, "%s: unknown setting; did you mean %s?", key, r.nearest(key))
		}
	}
}

func (r *fileReader) isSection(key string) bool {
	for k := range r.fields {
		if strings.HasPrefix(k, key+".") {
			return true
		}
	}
	return false
}

func (r *fileReader) leaf(f field, n *input.Node) {
	var err error
	before := f.raw()
	switch {
	case n.Form == input.List && f.list():
		parts := make([]string, 0, len(n.Items))
		for _, v := range n.Items {
			text, ok := v.Setting()
			if !ok {
				r.errorf(v, "%s: each item must be a scalar value", f.key)
				return
			}
			parts = append(parts, text)
		}
		err = f.setList(parts)
	default:
		text, ok := n.Setting()
		switch {
		case !ok && f.list():
			r.errorf(n, "%s: must be a list", f.key)
			return
		case !ok:
			r.errorf(n, "%s: must be a single scalar value", f.key)
			return
		case text == "":
			return // empty counts as unset
		}
		err = f.set(text)
	}
	if err != nil {
		r.errorf(n, "%s: %v", f.key, err)
		return
	}
	if other, ok := strings.CutPrefix(r.from[f.aliasKey], "file "); ok && f.raw() != before {
		r.errorf(n, "%s: conflicts with %s at %s; they are the same setting, so remove one", f.key, f.aliasKey, other)
		return
	}
	r.from.record(f, fmt.Sprintf("file %s:%d", r.path, n.Line))
}

// nearest returns the known key that is most similar to key.
func (r *fileReader) nearest(key string) string {
	known := make([]string, 0, len(r.fields))
	for k := range r.fields {
		known = append(known, k)
		if section, _, nested := strings.Cut(k, "."); nested {
			known = append(known, section)
		}
	}
	return nearest(key, known)
}

// nearest returns the name in known with the smallest edit distance to key. A name with the same last
// component counts as close. Ties are broken alphabetically.
func nearest(key string, known []string) string {
	last := func(s string) string { return s[strings.LastIndexByte(s, '.')+1:] }
	slices.Sort(known)
	best, least := "", 0
	for _, k := range known {
		d := input.Distance(key, k)
		if last(k) == last(key) {
			d = min(d, 2)
		}
		if best == "" || d < least {
			best, least = k, d
		}
	}
	return best
}
