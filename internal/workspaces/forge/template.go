package forge

import (
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// MaxTemplate is how many bytes of a template are used. Paddock's own section needs the rest of a description.
const MaxTemplate = 24 << 10

var frontMatter = lazyregexp.New(`(?s)\A-{3,}\n(?:\w+:.*?\n)?-{3,}(?:\n|\z)`)

// TemplatePaths returns where a repository may have the default template for its pull requests, in
// lowercase and by precedence.
func (c *Client) TemplatePaths() (paths []string) {
	dirs := []string{".github/", "", "docs/"}
	switch c.kind {
	case GitLab:
		return []string{".gitlab/merge_request_templates/default.md"}
	case Gitea:
		dirs = []string{"", ".forgejo/", ".gitea/", ".github/", "docs/"}
	case GitHub:
	}
	for _, dir := range dirs {
		for _, extension := range []string{".md", ".txt", ""} {
			paths = append(paths, dir+"pull_request_template"+extension)
		}
	}
	return paths
}

// withTemplate returns a new pull request's description. Unlike the run's report, the template is
// Markdown that the repository's maintainers wrote, so it stays live.
func (c *Client) withTemplate(template, section string) string {
	template = strings.ReplaceAll(strings.TrimPrefix(strings.ToValidUTF8(template, ""), "\ufeff"), "\r\n", "\n")
	if c.kind == Gitea {
		template = frontMatter().ReplaceAllString(template, "")
	}
	template = strings.TrimSpace(fault.Clip(strings.ReplaceAll(template, "\x00", ""), MaxTemplate))
	return mergeDescription(template, section)
}
