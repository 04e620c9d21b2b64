package main

import (
	"net/http"
	"strings"
	"testing"
)

func TestSecretCommands(t *testing.T) {
	for _, c := range []struct {
		args, stdin, response string
		code                  int
		sent, printed         string
	}{
		{args: "secret set Key --value-stdin --domain a.example", stdin: "hunter2\n", response: `{"secret":{"version":2}}`, sent: `{"name":"key","value":"hunter2","domains":["a.example"]}`, printed: "version 2"},
		{args: "secret set key --value-stdin", stdin: "hunter2\nmore", code: 2, printed: "line break"},
		{args: "secret set key --value-stdin --domain=", stdin: "hunter2", code: 2, printed: "empty"},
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
			args: "sandbox egress s", response: `{"entries":[{"allow_out":"a.example"},{"name":"\u001b[2J","allow_out":"$(id)"},{"allow_out":"a.example"},{"allow_out":"192.0.2.1"}]}`,
			sent: "sandbox_id=s", printed: " --allow-out a.example,192.0.2.1\n",
		},
	} {
		x := against(t, http.StatusOK, c.response, c.stdin, strings.Fields(c.args)...)
		out := x.stdout + x.stderr
		if x.code != c.code || c.code != 0 && x.sent != "" || !strings.Contains(x.sent, c.sent) || !strings.Contains(out, c.printed) || strings.Contains(out, "hunter2") || strings.Contains(out, "\x1b") {
			t.Errorf("%s: %+v", c.args, x)
		}
	}
}
