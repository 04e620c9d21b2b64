package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// exchange is one command line run against a master that records its request.
type exchange struct {
	code           int
	sent           string // the last request's key, query and body
	stdout, stderr string
}

// against runs a command line against a master that gives one response to all.
func against(t *testing.T, status int, response, stdin string, args ...string) (x exchange) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		x.sent = r.Header.Get("X-Api-Key") + " " + r.URL.RawQuery + " " + string(body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, response) // a failure shows in the command's result
	}))
	var out, errs bytes.Buffer
	code := run(t.Context(), append([]string{"--address", s.URL, "--api-key", "key"}, args...), strings.NewReader(stdin), &out, &errs)
	s.Close()
	x.code, x.stdout, x.stderr = code, out.String(), errs.String()
	return x
}

// anySuccess is a response that every command of these tests accepts.
const anySuccess = `{"sandbox":{},"job":{},"exit":{}}`

func TestFlagsReachTheMasterAsTyped(t *testing.T) {
	create := func(flags ...string) []string { return append([]string{"sandbox", "create", "t"}, flags...) }
	build := func(flags ...string) []string {
		return append([]string{"tpl", "create-from-image", "--detach", "--image", "i"}, flags...)
	}
	for _, c := range []struct {
		args                 []string
		stdin, sent, warning string
	}{
		{args: create("--env", `A=say "hi"`), sent: `{"A":"say \"hi\""}`},
		{args: create("--env", `A="q"`), sent: `{"A":"\"q\""}`},
		{args: create("--env", `J={"a":"b=c"}`), sent: `{"J":"{\"a\":\"b=c\"}"}`},
		{args: create("--env", "A=1,2", "--env", "B=x=y,z"), sent: `{"A":"1,2","B":"x=y,z"}`},
		{args: create("--env", "A=a=1\nb=2\r\n"), sent: `{"A":"a=1\nb=2\r\n"}`},
		{args: create("--env", "OPTS=-Da=1,b=2"), sent: `{"OPTS":"-Da=1,b=2"}`},
		{args: create("--env", "A=0", "-e", "A=-Da=1,b=2", "-e", "E="), sent: `{"A":"-Da=1,b=2","E":""}`},
		{args: create("--label", "a=b, c=d"), sent: `{"a":"b, c=d"}`},
		{args: []string{"sandbox", "update", "s", "-l", "a=b,c=d"}, sent: `{"a":"b,c=d"}`},
		{args: []string{"sandbox", "exec", "s", "-e", `A="1",b=2`, "--timeout", "1d", "--", "x"}, sent: `{"A":"\"1\",b=2"},"timeout_ms":86400000`},
		{args: build("-e", "A=1,b=2"), sent: `[{"key":"A","value":"1,b=2"}]`},
		{args: create("--deny-out", "a.example, b.example,\r\nc.example\n", "--deny-out", "d.example"), sent: `["a.example","b.example","c.example","d.example"]`},
		{args: create("--allow-out", "192.0.2.7/24"), sent: `192.0.2.7/24`, warning: "the whole network 192.0.2.0/24"},
		{args: create("--mount", `"/a,b:/c"`), sent: `"host_path":"/a,b"`},
		{args: create("--port", "8001, 0800,", "--shm-size", "1g"), sent: `"exposed_ports":[8001,800],"containers":[{"resources":{"shm":"1g"}}]`},
		{args: build("--shm-size", "67108864"), sent: `"shm":"67108864"`, warning: "it means 64 TiB"},
		{args: create("--secure=no", "--count", "010"), sent: `"secure":false,"count":10`},
		{args: create("--timeout", "5min"), sent: `"timeout":300`},
		{args: create("--timeout", "0"), sent: `"template_id":"t"}`, warning: "never times out"},
		{args: []string{"sandbox", "timeout", "s", "400ms"}, sent: `"timeout":1`, warning: "400ms is rounded to 1s"},
		{args: []string{"sandbox", "resume", "s", "--files-only", "--timeout", "-1s"}, sent: `"timeout":-1,"files_only":true`},
		{args: []string{"sandbox", "refresh", "s", "--duration", "5min"}, sent: `"duration":300`},
		{args: []string{"sandbox", "refresh", "s", "--duration", "5min"}, sent: `"duration":300`},
		{args: []string{"sandbox", "cp", "--user", "app:app", "-", "s:/f"}, sent: "user=app%3Aapp"},
		{args: []string{"sandbox", "cp", "--user", "app", "s:/f", "-"}, sent: "user=app"},
		{args: []string{"sandbox", "cp", "--user", "app", t.TempDir(), someSandbox + ":/d"}, sent: "archive=true&path=%2Fd&sandbox_id=" + someSandbox + "&user=app "},
		{args: build("--registry-password-stdin"), stdin: "\ufeff pw \r\n", sent: `"registry_password":" pw "`},
		{args: create("--api-key", "other\r\n"), sent: "other  {"},
	} {
		x := against(t, http.StatusOK, anySuccess, c.stdin, c.args...)
		if x.code != 0 || !strings.Contains(x.sent, c.sent) || !strings.Contains(x.stderr, c.warning) || c.warning == "" && strings.Contains(x.stderr, "Warning") {
			t.Errorf("%q: %+v\nwant %s and the warning %q", c.args, x, c.sent, c.warning)
		}
	}
}

// No sandbox has two values for one label, and the last value alone would select sandboxes that the user did not mean.
func TestSelectorsRejectALabelWithTwoValues(t *testing.T) {
	for _, command := range []string{"delete", "list"} {
		for _, flags := range [][]string{{"-l", "k=a", "-l", "k=b"}, {"--label", "k=a", "-l", "k="}} {
			x := against(t, http.StatusOK, anySuccess, "", append([]string{"sandbox", command}, flags...)...)
			if x.code != 2 || x.sent != "" || !strings.Contains(x.stderr, "twice") {
				t.Errorf("%s %q: %+v", command, flags, x)
			}
		}
	}
	if x := against(t, http.StatusOK, anySuccess, "", "sandbox", "list", "-l", "k=a", "-l", "k=a"); x.code != 0 {
		t.Errorf("a repeated pair: %+v", x)
	}
}

func TestBadFlagsAreRejectedInPlainWords(t *testing.T) {
	for flag, want := range map[string]string{
		"--timeout=-5m": "must not be negative", "--timeout=300": "the units are ms, s, m, h, d and w", "--count=many": "must be a whole number",
		"--port=http": "must be whole numbers", "--port=99999999999": "out of range", "--deny-out=,": "the list is empty", "--secure=maybe": "must be true or false",
		"--env==x": "must be NAME=VALUE", "--env=A=caf\xe9": "must be UTF-8", "--api-key=a\nb": "the API key contains a line break", "--address=127.0.0.1:8089": "must begin with http://",
	} {
		if x := against(t, http.StatusOK, anySuccess, "", "sandbox", "create", "t", flag); x.code != 2 || x.sent != "" || !strings.Contains(x.stderr, want) {
			t.Errorf("%q: %+v; want %s", flag, x, want)
		}
	}
}
