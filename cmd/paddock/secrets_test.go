package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestSecretCommands(t *testing.T) {
	const (
		rest    = `"denyOut":["d.example"],"inject":[{"domain":"a.example","header":"K","value":"${secrets.k}"}]`
		sandbox = `"sandbox":{"cube_network_config":{"allowPublicTraffic":false,"allowOut":["a.example","192.0.2.0/24"],` + rest + `}}`
	)
	for _, c := range []struct {
		args, stdin, response string
		code                  int
		sent, printed         string
	}{
		{args: "secret set Key --value-stdin --domain a.example", stdin: "hunter2\n", response: `{"secret":{"version":2}}`, sent: `{"name":"key","value":"hunter2","domains":["a.example"]}`, printed: "version 2"},
		{args: "secret set key --value-stdin", stdin: "hunter2\nmore", code: 2, printed: "line break"},
		{args: "secret set key --value-stdin --domain=", stdin: "hunter2", code: 2, printed: "empty"},
		{args: "secret set key --value-stdin", stdin: "hunter2\xe9x", code: 2, printed: "not UTF-8"},
		{args: "secret set key hunter2", code: 2, printed: "arguments"},
		{args: "secret set key=hunter2", code: 2, printed: "name"},
		{args: "secret set key --value-stdin -o json", stdin: "hunter2", response: `{"secret":{"version":2}}`, printed: `"version": 2`},
		{args: "secret delete key -o json", response: `{}`, sent: `{"name":"key"}`, printed: `"key"`},
		{args: "secret list", response: `{"data":[{"name":"key"}]}`, printed: "(any)"},
		{args: "sandbox create t --inject a.example:Host=hunter2", code: 2, printed: "--inject"},
		{
			args: "sandbox update s --inject a.example:K=hunter2,b", response: `{"sandbox":{"cube_network_config":{"inject":[{"domain":"a.example"}]}}}`,
			sent: `"inject":[{"domain":"a.example","header":"K","value":"hunter2,b"}]`, printed: "add --allow-out 'a.example'",
		},
		{
			args: "sandbox egress " + someSandbox, response: `{"sandbox":{},"entries":[{"allow_out":"a.example"},{"name":"\u001b[2J","allow_out":"$(id)"},{"allow_out":"a.example"},{"allow_out":"192.0.2.1"}]}`,
			sent: "sandbox_id=" + someSandbox, printed: "paddock sandbox update " + someSandbox + " --add-allow-out a.example,192.0.2.1\n",
		},
		{
			args: "sandbox egress " + someSandbox, printed: " --add-allow-out c.example\n",
			response: `{` + sandbox + `,"entries":[{"allow_out":"a.example"},{"allow_out":"192.0.2.1"},{"allow_out":"b.example"},
				{"name":"b.example","verdict":"allowed"},{"name":"c.example","verdict":"allowed"},{"allow_out":"c.example"}]}`,
		},
		{args: "sandbox update " + someSandbox + " --add-allow-out a.example,c.example", response: `{` + sandbox + `}`, sent: `{"allowOut":["a.example","192.0.2.0/24","c.example"],` + rest + `}`},
		{args: "sandbox update " + someSandbox + " --add-allow-out c.example", response: anySuccess, sent: `{"allowOut":["c.example"]}`},
		{args: "sandbox update " + someSandbox + " --add-allow-out c.example --deny-out d.example", code: 2, printed: "one or the other"},
		{args: "sandbox update s --allow-out c.example", response: `{` + sandbox + `}`, sent: `{"allowOut":["c.example"],"denyOut":["d.example"]}`, printed: "drops --inject 'a.example:K=${secrets.k}'"},
	} {
		x := against(t, http.StatusOK, c.response, c.stdin, strings.Fields(c.args)...)
		out := x.stdout + x.stderr
		if x.code != c.code || c.code != 0 && x.sent != "" || !strings.Contains(x.sent, c.sent) || !strings.Contains(out, c.printed) || strings.Contains(out, "hunter2") || strings.Contains(out, "\x1b") {
			t.Errorf("%s: %+v", c.args, x)
		}
	}
}

func TestMistypedInjectionRules(t *testing.T) {
	for advice, rules := range map[string][]string{
		"single quotes": {"h:K=Bearer $secrets.github", "h:K={secrets.github}", "h:K=Bearer {secrets.github}", "h:K=Bearer .github", "h:K=.github", "h:K=Bearer ", "h:K=Bearer"},
		"no spaces":     {"GET, POST h:K=v", "GET POST h:K=v"},
		"":              {"GET,POST h:K=Bearer ${secrets.github}", "h:K=${secrets.a}.${secrets.b}", "h:K=Bearer a.b", "h:K=secrets.example"},
	} {
		for _, rule := range rules {
			x := against(t, http.StatusOK, anySuccess, "", "sandbox", "create", "t", "--inject", rule)
			if valid := advice == ""; (x.code == 0) != valid || (x.sent != "") != valid || !strings.Contains(x.stderr, advice) {
				t.Errorf("%q: %+v", rule, x)
			}
		}
	}
}
