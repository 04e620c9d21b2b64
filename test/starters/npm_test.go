package starters_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// checkGlobalInstalls installs a command with `npm install -g` as each kind of user of base.
func checkGlobalInstalls(t *testing.T, c *cluster.Cluster) {
	id := strings.TrimSpace(c.Must("sandbox", "create", "base"))
	defer c.Must("sandbox", "delete", id)
	want := func(user, output string, command ...string) {
		t.Helper()
		if r := c.Try(append([]string{"sandbox", "exec", id, "--user", user, "--"}, command...)...); r.Code != 0 || r.Stdout != output {
			t.Errorf("%q as %s: status %d, want the output %q:\n%s%s", command, user, r.Code, output, r.Stdout, r.Stderr)
		}
	}
	install := func(user, name, npm string) {
		t.Helper()
		want(user, "", "sh", "-ec", `cd "$(mktemp -d)"
			echo '{"name": "`+name+`", "version": "1.0.0", "bin": "main"}' >package.json
			printf '#!/bin/sh\necho $0\n' >main
			tar -czf ../`+name+`.tgz --owner=0 --group=0 --transform 's,^,package/,' main package.json
			`+npm+` --offline --no-audit ../`+name+`.tgz >&2`)
	}

	install("root", "shared", "npm install -g")
	want("user", "/usr/local/bin/shared\n", "shared")
	want("user", "/usr/local/lib/node_modules\n", "npm", "root", "-g")

	install("user", "own", "npm install -g")
	for _, command := range [][]string{{"own"}, {"sh", "-c", "own"}, {"bash", "-lc", "own"}, {"npx", "--offline", "own"}} {
		want("user", "/home/user/.local/bin/own\n", command...)
	}
	install("user", "elevated", "sudo npm i --global")
	want("root", "/usr/local/bin/elevated\n", "elevated")

	// The user can change nothing on root's PATH.
	for _, root := range [][]string{{"root", "printenv PATH"}, {"root", "bash -lc 'printenv PATH'"}, {"user", "sudo printenv PATH"}} {
		path := strings.TrimSpace(c.Must("sandbox", "exec", id, "--user", root[0], "--", "sh", "-c", root[1]))
		want("user", "", "sh", "-c", `IFS=:; for dir in $0; do [ ! -e $dir ] || find -L $dir -maxdepth 1 -writable; done`, path)
	}

	// A writable /usr/local, as in the sandboxes of E2B's API, stays the prefix.
	want("root", "", "sh", "-c", "adduser --quiet --disabled-password --comment '' other >&2 && chmod -R a+w /usr/local")
	install("other", "opened", "npm -g install")
	want("root", "/usr/local/bin/opened\n", "opened")
}
