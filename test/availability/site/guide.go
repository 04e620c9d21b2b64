package site

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/test/service"
)

var codeBlock = regexp.MustCompile("(?s)\n```(\\w+)\n(.*?)\n```\n")

// Script returns the guide's code block that contains text, with the site's paths, addresses and credentials.
func (s *Site) Script(text string) string {
	s.tb.Helper()
	page, err := os.ReadFile(service.Tool("..", "docs", "guides", "cluster.md"))
	s.Check(err)
	for _, m := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(m[2], text) {
			return s.adapt.Replace(m[2]) + "\n"
		}
	}
	s.tb.Fatalf("the guide has no block with %q", text)
	return ""
}

// file writes one of the guide's files, with further replacements, and returns its path.
func (s *Site) file(name string, oldnew ...string) string {
	s.tb.Helper()
	path := s.adapt.Replace(name)
	s.Check(os.MkdirAll(filepath.Dir(path), 0o700))
	s.Check(os.WriteFile(path, []byte(strings.NewReplacer(oldnew...).Replace(s.Script("# "+name+"\n"))), 0o600))
	return path
}
