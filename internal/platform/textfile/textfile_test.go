package textfile

import (
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

func wide(order binary.AppendByteOrder, s string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func TestReadAllFollowsTheByteOrderMark(t *testing.T) {
	const text = "name: Café 🐎\n"
	for name, file := range map[string]string{
		"UTF-8": text, "UTF-8 with BOM": BOM + text,
		"UTF-16LE": wide(binary.LittleEndian, BOM+text), "UTF-16BE": wide(binary.BigEndian, BOM+text),
	} {
		if got, err := ReadAll(strings.NewReader(file), len(text)); err != nil || string(got) != text {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		if got := Decode(file); got != text || (Encoding(file) == "") != (file == text) {
			t.Errorf("%s: decoded as %q, described as %q", name, got, Encoding(file))
		}
		if _, err := ReadAll(strings.NewReader(file), len(text)-1); err == nil {
			t.Errorf("%s: a text over the limit was read", name)
		}
	}
}

func TestOtherBytesAreUnchanged(t *testing.T) {
	for _, raw := range []string{"", "a", "\x00", "a\x00b\x00", "\xef\xbb", "caf\xe9\r\n", "a" + BOM, "\x00\x00\x00\x00", "\xff\x01\x02\x03"} {
		if got := Decode(raw); got != raw {
			t.Errorf("%q became %q", raw, got)
		}
	}
}

func TestReadPEMFindsEveryBlockOfJoinedFiles(t *testing.T) {
	block := func(content string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(content)}))
	}
	forms := func(s string) map[string]string {
		return map[string]string{
			"plain": s, "BOM": BOM + s, "CRLF": strings.ReplaceAll(s, "\n", "\r\n"), "CR": strings.ReplaceAll(s, "\n", "\r"),
			"no final line break": strings.TrimSpace(s), "comment": "# Café\n" + s,
		}
	}
	file := filepath.Join(t.TempDir(), "bundle.pem")
	for a, first := range forms(block("1")) {
		for b, second := range forms(block("2")) {
			if err := os.WriteFile(file, []byte(first+second), 0o600); err != nil {
				t.Fatal(err)
			}
			text, err := ReadPEM(file)
			var got string
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				got += string(block.Bytes)
			}
			if got != "12" {
				t.Errorf("%s, then %s: got the blocks %q, %v", a, b, got, err)
			}
		}
	}
}

func TestResembles(t *testing.T) {
	for want, names := range map[string]struct{ near, other []string }{
		"start.sh": {
			[]string{"Start.sh", "START.SH", "start.sh.txt", "start.txt", "start", "start.bash", "start.ps1", "start.sh ", "start .sh", ".start.sh", "start.sh.sh", "strat.sh", "stat.sh", "startup.sh", "start_sh", "start.sh\u200b"},
			[]string{"start.sh", "setup.sh", "stop.sh", "restart.sh", "start-db.sh", "start.sh.bak", "start.sh.example", "start.sh~", "start.py", "start.md", ""},
		},
		"setup.sh":      {[]string{"set-up.sh", "Set_Up.sh", "steup.sh"}, []string{"start.sh", "setup.cfg", "setup-db.sh"}},
		".paddock":      {[]string{".Paddock", "paddock", "_paddock", ".padock", ".paddocks"}, []string{".paddock", ".git", "paddock.yaml"}},
		".dockerignore": {[]string{".Dockerignore", "dockerignore", ".dockerignore.txt", ".docker-ignore", ".dockerigonre"}, []string{".gitignore", "Dockerfile", "web.dockerignore"}},
		"paddock.env":   {[]string{"Paddock.env", "paddock.env.txt", ".paddock.env"}, []string{"paddock.yaml", "paddock.yaml.previous", "paddock.env.old"}},
	} {
		for _, name := range names.near {
			if !Resembles(name, want) {
				t.Errorf("%q is not taken for %s", name, want)
			}
		}
		for _, name := range names.other {
			if Resembles(name, want) {
				t.Errorf("%q is taken for %s", name, want)
			}
		}
	}
}

func TestQuoted(t *testing.T) {
	for value, want := range map[string]bool{
		`"a"`: true, `'a b'`: true, `“a”`: true, `‘a’`: true, `""`: true,
		`a`: false, `"`: false, `"a`: false, `"a'`: false, `"a" "b"`: false, `{"a":"b"}`: false, ``: false,
	} {
		if Quoted(value) != want {
			t.Errorf("%s: want %v", value, want)
		}
	}
}
