package archtest

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	markdownFence   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	markdownCode    = regexp.MustCompile("`[^`\n]*`")
	markdownLink    = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)`)
	markdownHeading = regexp.MustCompile(`(?m)^#+ +(.*?) *$`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN _-]`)
)

func TestMarkdownLinksResolve(t *testing.T) {
	for _, link := range brokenLinks(t, os.DirFS("../..")) {
		t.Errorf("broken link in %s", link)
	}
}

// Released programs, charts and alert rules print these paths, so the pages must stay where they are.
func TestPagesThatReleasesNameStillExist(t *testing.T) {
	const pages = "api config deletion faults gvisor monitoring upgrading"
	const guides = `agents autoscaling client company-network container cubesandbox docker durable encryption-key follow-ups
		install kubernetes microvm object-store runtimes scheduling secrets services speed tls workspaces`
	repository := os.DirFS("../..")
	for dir, names := range map[string]string{"docs": pages, "docs/guides": guides} {
		for name := range strings.FieldsSeq(names) {
			if _, err := fs.Stat(repository, path.Join(dir, name+".md")); err != nil {
				t.Error(err)
			}
		}
	}
	if !anchors(withoutFences(t, repository, "docs/upgrading.md"))["upgrade-with-a-stop"] {
		t.Error(`docs/upgrading.md has no heading "Upgrade with a stop"`)
	}
}

func TestBrokenLinksAreReported(t *testing.T) {
	got := brokenLinks(t, fstest.MapFS{
		"a.md": {Data: []byte("# Top\n" +
			"[ok](docs/b.md#use-x_y-now) [ok](docs/b.md#use-x_y-now-1) [ok](#top) [ok](docs) [ok](https://example.com/x.md)\n" +
			"`[code](no.md)`\n```\n[code](no.md)\n```\n" +
			"[`bad`](no.md) [bad](#no) [bad](docs/b.md#comment) [bad](../a.md)\n")},
		"docs/b.md": {Data: []byte("## Use `x_y`, now\n## Use `x_y`, now\n```sh\n# comment\n```\n[ok](../a.md)\n")},
	})
	want := []string{"a.md: no.md", "a.md: #no", "a.md: docs/b.md#comment", "a.md: ../a.md"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// brokenLinks returns the relative links in the tree's Markdown files whose
// target file or heading does not exist.
func brokenLinks(t *testing.T, tree fs.FS) (broken []string) {
	t.Helper()
	known := map[string]map[string]bool{}
	hasAnchor := func(page, anchor string) bool {
		if known[page] == nil {
			known[page] = anchors(withoutFences(t, tree, page))
		}
		return known[page][anchor]
	}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != "." && (d.Name() == "node_modules" || strings.HasPrefix(d.Name(), ".")) {
			return fs.SkipDir
		}
		if path.Ext(name) != ".md" {
			return nil
		}
		prose := markdownCode.ReplaceAllString(withoutFences(t, tree, name), "")
		for _, m := range markdownLink.FindAllStringSubmatch(prose, -1) {
			if strings.Contains(m[1], ":") {
				continue // an absolute URL
			}
			target := name
			file, anchor, _ := strings.Cut(m[1], "#")
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			_, err := fs.Stat(tree, target)
			if err != nil || anchor != "" && path.Ext(target) == ".md" && !hasAnchor(target, anchor) {
				broken = append(broken, name+": "+m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return broken
}

func withoutFences(t *testing.T, tree fs.FS, name string) string {
	t.Helper()
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		t.Fatal(err)
	}
	return markdownFence.ReplaceAllString(string(text), "")
}

// anchors returns the anchors that GitHub generates for a page's headings.
func anchors(page string) map[string]bool {
	set := map[string]bool{}
	for _, m := range markdownHeading.FindAllStringSubmatch(page, -1) {
		slug := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := slug
		for n := 1; set[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", slug, n)
		}
		set[anchor] = true
	}
	return set
}
