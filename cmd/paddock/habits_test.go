package main

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

func TestMistakesGetTheNextCommand(t *testing.T) {
	for line, want := range map[string]string{
		"ps -a --no-trunc":                        "`paddock sandbox list",
		"stop s":                                  "`paddock sandbox pause`",
		"sandbox start s":                         "`paddock sandbox resume`",
		"inspect s":                               "`paddock sandbox info`",
		"volume inspect v":                        "`paddock volume info`",
		"exec -it s sh":                           "`paddock sandbox exec`",
		"rm -f s":                                 "`paddock sandbox delete`",
		"images":                                  "`paddock tpl list`",
		"run --rm -it base sh":                    "`paddock sandbox run`",
		"run base -- python3":                     "`paddock sandbox run`",
		"run -e A=1 task":                         "$PADDOCK_ENV",
		"sandbox create t -p 80:80":               "use --port",
		"sandbox create -it t":                    "`paddock sandbox run`",
		"sandbox create t -v /src:/src":           "use --mount",
		"sandbox create t --memroy 1g":            "did you mean --memory?",
		"sandbox create t --count many":           "see `paddock sandbox create --help`",
		"sandbox exec s ls -la":                   "`paddock sandbox exec s -- ls ...`",
		"sandbox exec s sh -e script":             "`paddock sandbox exec s -- sh ...`",
		"sandbox exec s grep -w word file":        "-- between them",
		"sandbox exec s git checkout -- file":     "-- between them",
		"sandbox exec s grep -e PATH file":        "-- between them",
		"sandbox exec s df -h":                    "`paddock sandbox exec s -- df ...`",
		"sandbox logs s --since 1h":               "use --tail",
		"sandbox shell s ls":                      "`paddock sandbox exec",
		"sandbox run -- true":                     "`paddock tpl list`",
		"sandbox run t -d -- true":                "`paddock sandbox create`",
		"sandbox run t --rm=false true":           "`paddock sandbox create`",
		"sandbox run t --image i true":            "cannot be combined",
		"sandbox run -it t true":                  "not a terminal",
		"sandbox run t --timeout 25h true":        "0 to 24h",
		"sandbox run t -e PADDOCK_UNSET true":     "the name of an exported variable",
		"sandbox run t --env-file /nosuch.env sh": "no such file",
		"sandbox url s http":                      "must be 1 to 65535",
		"events --since yesterday":                "must be a duration",
		"events --since 1h --after 0":             "cannot be combined",
	} {
		x := against(t, http.StatusOK, anySuccess, "", strings.Fields(line)...)
		if x.code != 2 || x.sent != "" || !strings.Contains(x.stderr, want) || strings.Contains(x.stderr, "is malformed") || strings.Contains(x.stderr, "the message names") {
			t.Errorf("paddock %s: %+v\nwant %s", line, x, want)
		}
	}
}

func TestJSONErrorsKeepEveryField(t *testing.T) {
	x := against(t, http.StatusOK, anySuccess, "", "sandbox", "info", "-o", "json")
	if !strings.Contains(x.stderr, `"cause": "the request is malformed`) || !strings.Contains(x.stderr, `"remedy": "correct the`) {
		t.Error(x.stderr)
	}
}

func TestHintsNameWhatExists(t *testing.T) {
	root, quoted := tree(), regexp.MustCompile("`paddock ([a-z -]*?)(?: --[^`]*)?`")
	for _, h := range cli.DockerHints {
		paths := strings.Split(h.Commands, ",")
		for _, m := range quoted.FindAllStringSubmatch(h.Text, -1) {
			paths = append(paths, m[1])
		}
		for _, path := range paths {
			if _, rest, err := root.Find(strings.Fields(path)); err != nil || len(rest) > 0 {
				t.Errorf("%+v: there is no `paddock %s`", h, path)
			}
		}
		for path := range strings.SplitSeq(h.Commands, ",") {
			if problems := checkPage(root, "`paddock "+path+"`: "+h.Text, nil); len(problems) > 0 {
				t.Errorf("%+v: %q", h, problems)
			}
		}
	}
}

func TestVersionNeedsNoServer(t *testing.T) {
	if x := against(t, http.StatusOK, `{"caller":{"server_version":"9.1.0"}}`, "", "version"); !strings.HasPrefix(x.stdout, "client:  "+version) ||
		!strings.Contains(x.stdout, "server:  9.1.0 (http") {
		t.Errorf("%+v", x)
	}
	x := against(t, http.StatusUnauthorized, `{"error":{"code":"unauthenticated","message":"no key"}}`, "", "version")
	if x.code != 0 || strings.Contains(x.stdout, "server") || !strings.Contains(x.stderr, "no key") {
		t.Errorf("%+v", x)
	}
}
