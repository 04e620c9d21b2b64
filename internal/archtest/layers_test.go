package archtest

import (
	"strings"
	"testing"
)

// layers orders the subpackages of a root, lowest first. A subpackage may import
// only those on earlier lines. Names are relative to the root, "." is the root
// itself, and a name also covers the unlisted packages below it. Every subpackage
// of a listed root must be covered; roots that are not listed have no order.
var layers = map[string][][]string{
	"internal/sandboxes/cubelet": {
		{"child", "diskbudget", "durable", "runtime", "sparse", "guestclient", "incidents"},
		{"cgroup", "gpu", "images", "layer", "mount", "network", "pinning", "readiness", "recordingdir", "sandboxlog", "savedstate"},
		{"egressproxy", "guestfile", "livecopy", "packs", "prepared", "sysstat", "volume"},
		{"egress", "trust", "hostpolicy", "microvm", "oci", "runsc", "runtime/runtimetest"},
		{"journal", "probe", "rootdir"},
		{"jobs", "statefiles", "statestore"},
		{"."},
		{"hostgrpc", "leftovers"},
	},
	"cmd/paddock": {
		{"internal/login", "internal/jsonc", "internal/servicecheck"},
		{"internal/buildcontext", "internal/cli", "internal/gitrepo"},
		{"internal/devcontainer", "internal/mcpconfig"},
		{"internal/clitest", "internal/dockercmd", "internal/localimage", "internal/imagecmd", "internal/eventcmd", "internal/hostcmd", "internal/keycmd", "internal/schedulecmd", "internal/ctlcmd", "internal/admincmd", "internal/connectcmd", "internal/reportcmd", "internal/recovercmd", "internal/mcpcmd", "internal/tenantcmd", "internal/server"},
		{"internal/templatecmd", "internal/agentcmd", "internal/installcmd"},
		{"internal/sandboxcmd"},
		{"internal/runcmd", "internal/workspacecmd"},
		{"internal/sshcmd"},
		{"."},
	},
	"internal/master": {
		{"background", "deletion", "httpapi", "masterdb", "spec", "sso", "sweep", "fleet"},
		{"audit", "events", "grants", "quota", "hostconn", "masterkey", "outbox", "retention"},
		{"egress", "placement", "routing", "tenants", "transfer"},
		{"backlog", "rotation", "templates", "webhooks"},
		{"copies"},
		{"holders", "homes", "runtimes"},
		{"eviction", "integrity", "stategc"},
		{"moves"},
		{"lifecycle", "volumes"},
		{"access", "create", "hosts", "reconcile"},
		{"builds", "kubenodes", "merges", "overview", "recovery", "verify"},
		{"."},
	},
}

// layerOf returns the most specific name in order that covers the package at path,
// and its line. The line is -1 if no name covers it.
func layerOf(root string, order [][]string, path string) (name string, line int) {
	rel := "."
	if path != root {
		rel = strings.TrimPrefix(path, root+"/")
	}
	line = -1
	for i, names := range order {
		for _, n := range names {
			if under(rel, n) && len(n) > len(name) {
				name, line = n, i
			}
		}
	}
	return name, line
}

// layerViolations describes how the imports of package from break the order of root.
func layerViolations(root string, order [][]string, from string, imports []string) []string {
	if !under(from, root) {
		return nil
	}
	fromName, fromLine := layerOf(root, order, from)
	if fromLine < 0 {
		return []string{from + " has no layer: add it to layers in internal/archtest"}
	}
	var violations []string
	for _, imp := range imports {
		to, ours := strings.CutPrefix(imp, module)
		if !ours || !under(to, root) {
			continue
		}
		if name, line := layerOf(root, order, to); name != fromName && line >= fromLine {
			violations = append(violations, from+" imports "+to+", which is not in a lower layer: inject it, or move the shared code down")
		}
	}
	return violations
}

func TestLayerViolations(t *testing.T) {
	order := [][]string{{"a", "b"}, {"c"}, {"a/high"}, {"."}}
	for _, c := range []struct {
		from, to string
		allowed  bool
	}{
		{"r/c", "r/a", true},
		{"r", "r/c", true},
		{"r/a", "r/a/sub", true},
		{"r/a/high", "r/c", true},
		{"r/a", "other", true},
		{"other", "r/a", true},
		{"r/a", "r/b", false},
		{"r/a/sub", "r/c", false},
		{"r/c", "r/a/high", false},
		{"r/c", "r", false},
		{"r/unlisted", "r/a", false},
	} {
		got := layerViolations("r", order, c.from, []string{module + c.to})
		if (len(got) == 0) != c.allowed {
			t.Errorf("%s imports %s: violations %q, want allowed = %v", c.from, c.to, got, c.allowed)
		}
	}
}
