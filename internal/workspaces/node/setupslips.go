package node

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// These bound the work and the notes that a repository can cause.
const (
	maxSlips         = 5
	maxListed        = 10_000 // names of a directory
	maxCalledScripts = 100
)

// noteOnce adds the notes to the thread that it does not have yet.
func (s *setup) noteOnce(notes []string) error {
	for _, note := range notes[:min(len(notes), maxSlips)] {
		if slices.Contains(s.noted, note) {
			continue
		}
		s.noted = append(s.noted, note)
		if err := s.session.Note(note); err != nil {
			return err
		}
	}
	return nil
}

// warnOfSlips reports the files that were probably meant as the script at file, if p is none, and
// otherwise the scripts of p that a shell will misread.
func (s *setup) warnOfSlips(p script, file string) error {
	if p.argv == nil {
		return s.noteOnce(misnamedScripts(s.node.dirs.checkout(), file))
	}
	return s.noteOnce(misencodedScripts(s.node.dirs.checkout(), file, p.text))
}

func misnamedScripts(checkout, file string) (notes []string) {
	root, err := os.OpenRoot(checkout)
	if err != nil {
		return nil
	}
	defer root.Close()
	similar := func(dir, want string) []string {
		f, err := root.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return nil
		}
		defer f.Close()
		names, _ := f.Readdirnames(maxListed) // what it has read is enough for a hint
		slices.Sort(names)
		return slices.DeleteFunc(names, func(name string) bool { return name != want && !textfile.Resembles(name, want) })
	}
	for _, dir := range similar(".", path.Dir(file)) {
		for _, name := range similar(dir, path.Base(file)) {
			notes = append(notes, fmt.Sprintf("The repository has %q, which does not run. To run it, rename it to %s.", path.Join(dir, name), file))
		}
	}
	return notes
}

// toleratesCRLF matches the interpreters that read a script without a shell.
var toleratesCRLF = lazyregexp.New(`^(python[0-9.]*|node|ruby|perl|php)$`)

// misencodedScripts follows the shell scripts that text names. Only the script at file is converted.
func misencodedScripts(checkout, file, text string) (notes []string) {
	seen := map[string]bool{file: true}
	var follow func(dir, text string)
	follow = func(dir, text string) {
		words := scriptWords(text)
		for i, word := range words {
			if i > 0 && toleratesCRLF.MatchString(path.Base(words[i-1])) {
				continue
			}
			isShell := slices.Contains([]string{".sh", ".bash"}, path.Ext(word))
			if !isShell && !strings.HasPrefix(word, "./") {
				continue
			}
			for _, name := range []string{path.Join(".", word), path.Join(dir, word)} {
				if seen[name] || len(seen) > maxCalledScripts {
					continue
				}
				seen[name] = true
				raw, _ := readUserFile(checkout, name, maxScript) // the word need not name a file
				called := textfile.Decode(raw)
				if !isShell && !strings.HasPrefix(called, "#!") {
					continue
				}
				problem := textfile.Encoding(raw)
				if first, _, _ := strings.Cut(raw, "\n"); problem == "" && strings.HasSuffix(first, "\r") {
					problem = "has CRLF line ends"
				}
				if problem != "" {
					notes = append(notes, name+" "+problem+", so a shell misreads it. Save it as plain UTF-8 with LF line ends.")
				}
				follow(path.Dir(name), called)
			}
		}
	}
	follow(path.Dir(file), text)
	return notes
}

// warnOfQuotedExports names the variables in $PADDOCK_ENV whose values are in quotes.
func (s *setup) warnOfQuotedExports() error {
	var notes []string
	for _, pair := range s.exports {
		if name, value, _ := strings.Cut(pair, "="); textfile.Quoted(value) {
			notes = append(notes, "Values in $PADDOCK_ENV are literal, so the quotes are a part of the value of "+name+".")
		}
	}
	return s.noteOnce(notes)
}
