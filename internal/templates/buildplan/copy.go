package buildplan

import (
	"path"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
	"github.com/moby/patternmatcher"
)

// copyOp evaluates a COPY, or with add, the part of an ADD that is the same.
func copyOp(s *State, lex *shell.Lex, c *instructions.CopyCommand, from *Source, add *instructions.AddCommand) (Op, error) {
	if _, err := patternmatcher.New(c.ExcludePatterns); err != nil {
		return Op{}, invalid("--exclude: %v", err)
	}
	cp := &Copy{From: from, Parents: c.Parents}
	cp.Exclude = append(cp.Exclude, c.ExcludePatterns...)
	expand := s.expander(lex)
	for _, word := range c.SourcePaths {
		source, err := expand(word)
		if err != nil {
			return Op{}, err
		}
		if remote.MatchString(source) {
			r, err := parseRemote(source, add)
			if err != nil {
				return Op{}, err
			}
			r.After = len(cp.Sources)
			cp.Remotes = append(cp.Remotes, r)
			continue
		}
		if _, err := path.Match(source, ""); err != nil {
			return Op{}, invalid("the source %q is not a valid pattern", source)
		}
		cp.Sources = append(cp.Sources, source)
	}
	if s.trial != nil {
		s.trial.sources = s.trial.unsure && from == nil && len(cp.Sources) > 0
	}
	if err := c.ExpandRaw(s.expander(textLexer('\\'))); err != nil {
		return Op{}, err
	}
	for _, f := range c.SourceContents {
		cp.Inline = append(cp.Inline, File{Name: f.Path, Data: f.Data})
	}
	c.SourcePaths = nil // expanded above
	err := c.Expand(expand)
	if err != nil {
		return Op{}, err
	}
	cp.Dest, cp.Chown = destination(s.absolute(c.DestPath), c.DestPath), c.Chown
	return Op{Copy: cp}, cp.setMode(c.Chmod)
}

func (d *dockerfile) addOp(s *State, lex *shell.Lex, c *instructions.AddCommand) (op Op, err error) {
	if c.Checksum, err = s.expander(lex)(c.Checksum); err != nil {
		return op, err
	}
	op, err = copyOp(s, lex, &instructions.CopyCommand{SourcesAndDest: c.SourcesAndDest, Chown: c.Chown, Chmod: c.Chmod, ExcludePatterns: c.ExcludePatterns}, nil, c)
	if err != nil {
		return op, err
	}
	if c.Checksum != "" && (len(op.Copy.Remotes) != 1 || len(op.Copy.Sources) > 0) {
		return Op{}, invalid("ADD --checksum needs one source, which is a URL")
	}
	for _, r := range op.Copy.Remotes {
		if r.Clone != nil {
			r.Clone.Env = d.withProxy(r.Clone.Env)
		}
	}
	op.Copy.Unpack = c.Unpack == nil || *c.Unpack
	return op, nil
}

// destination adds a slash to absolute if it was written as a directory.
func destination(absolute, written string) string {
	last := written[strings.LastIndex(written, "/")+1:]
	if absolute != "/" && (last == "" || last == "." || last == "..") {
		return absolute + "/"
	}
	return absolute
}
