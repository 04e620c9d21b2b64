package gitrepo

import (
	"context"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
)

// maxName is below the server's limit for a name, in bytes.
const maxName = 100

// Name returns the name of the top directory of the repository that contains dir, as one line of valid
// UTF-8. All worktrees of a repository have the same name.
func Name(ctx context.Context, dir string) string {
	if common, err := (Repo{dir: dir}).output(ctx, "rev-parse", "--git-common-dir"); err == nil {
		if common = strings.TrimSuffix(common, "\n"); !filepath.IsAbs(common) {
			if resolved, err := filepath.EvalSymlinks(dir); err == nil { // git's path is relative to that
				dir = resolved
			}
			common = filepath.Join(dir, common)
		}
		dir = common
	}
	if base := filepath.Base(dir); base == ".git" || base == ".bare" {
		dir = filepath.Dir(dir)
	}
	name := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.TrimSuffix(filepath.Base(dir), ".git"))
	return strings.TrimSpace(fault.Clip(name, maxName))
}
