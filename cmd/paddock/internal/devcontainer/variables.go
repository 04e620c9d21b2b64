package devcontainer

import (
	"path"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// mountRoot is where other tools put a repository. Scripts often rely on that, so setup adds a link.
const mountRoot = "/workspaces/"

// maxExpanded bounds what references may add to a configuration.
const maxExpanded = 4 << 20

var (
	reference    = regexp.MustCompile(`\$\{(\w+)(?::([^:}]*)(?::([^}]*))?)?\}`)
	containerRef = regexp.MustCompile(`\$\{containerEnv:([A-Za-z_]\w*)(?::([^}]*))?\}`)
	shellName    = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// readFolder applies a workspaceFolder that names the repository, or a directory in it.
func (r *reader) readFolder() {
	v := r.root.Get("workspaceFolder")
	rest, ok := strings.CutPrefix(path.Clean(r.expand(v.Text())), mountRoot)
	if !ok || r.root.Get("dockerComposeFile").IsSet() {
		r.ignore(v)
		return
	}
	r.Name, r.subdir, _ = strings.Cut(rest, "/")
}

func (r *reader) folder() string { return path.Join(nodelink.CheckoutDir, r.subdir) }

// expand replaces the specification's variables, except containerEnv. Others belong to a shell, and stay.
func (r *reader) expand(text string) string {
	return reference.ReplaceAllStringFunc(text, func(match string) string {
		value := r.lookUp(match)
		if r.expanded += max(0, len(value)-len(match)); r.expanded > maxExpanded {
			return match
		}
		return value
	})
}

func (r *reader) lookUp(match string) string {
	switch parts := reference.FindStringSubmatch(match); parts[1] {
	case "localEnv", "env":
		if value, ok := r.LocalEnv[parts[2]]; ok {
			return value
		}
		r.unset[parts[2]] = true
		return parts[3]
	case "localWorkspaceFolder":
		return nodelink.CheckoutDir
	case "containerWorkspaceFolder":
		return r.folder()
	case "localWorkspaceFolderBasename", "devcontainerId":
		return r.Name
	case "containerWorkspaceFolderBasename":
		return path.Base(path.Join(r.Name, r.subdir))
	}
	return match
}

// word returns a value as one word of a shell, which expands only the references to containerEnv.
func (r *reader) word(v jsonc.Value) string {
	var word strings.Builder
	text := r.expand(v.Scalar())
	for {
		at := containerRef.FindStringSubmatchIndex(text)
		if at == nil {
			return word.String() + quote(text)
		}
		fallback := ""
		if at[4] >= 0 {
			fallback = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`).Replace(text[at[4]:at[5]])
		}
		word.WriteString(quote(text[:at[0]]) + `"${` + text[at[2]:at[3]] + `-"` + fallback + `"}"`)
		text = text[at[1]:]
	}
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
