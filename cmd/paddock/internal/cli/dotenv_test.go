package cli

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestDotenvValues(t *testing.T) {
	t.Setenv("A", "mine")
	for text, want := range map[string]string{
		"A=b c": "b c", "  export A = b c \t": "b c", "A=b c # note": "b c", "A=#fff": "#fff", "A=b#c": "b#c", "A=": "", "A= # note": "",
		"A=x=y,z=1": "x=y,z=1", `A=C:\new`: `C:\new`, `A={"k": "it's"}`: `{"k": "it's"}`, "A=pa$$word": "pa$$word",
		`A='${b} # \n' # note`: `${b} # \n`, `A='C:\dir\'`: `C:\dir\`, `A="b\n\"c\"\\\d \${e}"`: "b\n\"c\"\\\\d ${e}", `A=""`: "",
		"A=\"b\r\n#c\r\n\"\r\n": "b\n#c\n", "# caf\xe9\n\nA=1\rA=2\n\ufeffA=3": "3", "A": "mine", "export A \n": "mine",
		"A='$b'": "$b", `A="\$b"`: "$b", "A=$5 or 5$": "$5 or 5$", "A=^a$|^b$": "^a$|^b$", "A=b # not $c": "b",
	} {
		var warnings strings.Builder
		got := map[string]string{}
		err := (&App{Stderr: &warnings}).parseDotenv("f", text, got)
		if err != nil || !maps.Equal(got, map[string]string{"A": want}) || warnings.Len() > 0 {
			t.Errorf("%q: %q, %v, %s; want %q", text, got, err, &warnings, want)
		}
	}
}

func TestDotenvProblemsNameTheLineButNotItsText(t *testing.T) {
	for _, line := range []string{
		"secret", "secret: x", "=secret", "1=secret", `B="secret`, "B='secret'x", "B=secret\xe9", "B=secret\x00", "B=${secret}", `B="${secret}"`,
		"B=$secret", `B="a://$secret/b"`, "B=/bin:$_secret", `B="\\$secret"`, "B=$$$secret", "B=$${secret}", "B=\"a\n$secret\"",
	} {
		var report strings.Builder
		err := (&App{Stderr: &report}).parseDotenv("f", "A='x\ny'\n"+line+"\nC=1\n", map[string]string{})
		if errors.Is(err, fault.InvalidInput) == strings.Contains(line, "$") {
			t.Errorf("%q: %v", line, err)
		} else if err != nil {
			report.WriteString(err.Error())
		}
		if !strings.Contains(report.String(), "f:3: ") || strings.Contains(report.String(), "secret") {
			t.Errorf("%q: %s", line, &report)
		}
	}
}
