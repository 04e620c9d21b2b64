package page

import (
	"reflect"
	"strings"
	"testing"
)

func TestSteps(t *testing.T) {
	text := strings.ReplaceAll(`<!-- before: setup -->
<!-- file: app/Dockerfile -->
~~~dockerfile
FROM base
~~~
<!-- not run: needs systemd -->
~~~sh
systemctl start paddock
~~~
- In a list:
  ~~~console
  $ echo a \
  b
  a b
  $ cat <<EOF
  $ c
  EOF
  $ c
  ~~~
~~~python
print(1)
~~~
It prints:
~~~text
1
~~~
~~~text
This block belongs to no step.
~~~
`, "~~~", "```")
	want := []Step{
		{Kind: Script, Line: 1, Text: " setup"},
		{Kind: File, Line: 3, Text: "FROM base\n", Name: "app/Dockerfile"},
		{Kind: Console, Line: 11, Text: "echo a \\\nb\n", Output: "a b\n", ShowsOutput: true},
		{Kind: Console, Line: 11, Text: "cat <<EOF\n$ c\nEOF\n", ShowsOutput: true},
		{Kind: Console, Line: 11, Text: "c\n", ShowsOutput: true},
		{Kind: Python, Line: 20, Text: "print(1)\n", Output: "1\n", ShowsOutput: true},
	}
	if got := Steps(text); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if got := Steps(text + "<!-- not run on this page: needs a cluster -->"); got != nil {
		t.Errorf("a page that is not run has the steps %+v", got)
	}
}

func TestMatches(t *testing.T) {
	const table = "ID                           NAME  STATE    LAST USED\nsb-019a2b3c4d5e6f708192a3b4  dev   running  3s ago\n"
	for _, c := range []struct {
		shown, actual string
		want          bool
	}{
		{"", "", true},
		{"", "error: not found\n", false},
		{"42\n", "43\n", false},
		{"a\n", "a\nb\n", false},
		{"a\n...\nz\n", "a\nb\nc\nz\n", true},
		{"a\n...\nz\n", "a\nb\n", false},
		{"error: ... not found\n", "error: the sandbox was not found\n", true},
		{"built tpl-019a2b3c4d5e6f708192a3b4 in 1.2s (12 MiB)\n", "built  tpl-019affffffffffffffff0000 in 1m3s (1.1 GiB)\n", true},
		{"NAME  STATE\ndev   running\n", table, true},
		{"NAME  LAST USED\ndev   1m ago\n", table, true},
		{"NAME  STATE\ndev   paused\n", table, false},
		{"NAME  PHASE\ndev   running\n", table, false},
	} {
		if got := Matches(c.shown, c.actual); got != c.want {
			t.Errorf("Matches(%q, %q) = %t", c.shown, c.actual, got)
		}
	}
}
