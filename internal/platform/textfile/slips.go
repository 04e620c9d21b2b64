package textfile

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// Quoted reports whether a value is enclosed in quotes, which its author may have meant as delimiters.
func Quoted(value string) bool {
	for _, q := range [][2]string{{`"`, `"`}, {"'", "'"}, {"“", "”"}, {"‘", "’"}} {
		if rest, ok := strings.CutPrefix(value, q[0]); ok {
			inside, ok := strings.CutSuffix(rest, q[1])
			return ok && !strings.Contains(inside, q[1])
		}
	}
	return false
}

// NearMisses returns the names that resemble want, or none if want is among them.
func NearMisses(names []string, want string) []string {
	if slices.Contains(names, want) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !Resembles(name, want) })
}

// NearMissesOf is NearMisses for the directory of path. One that cannot be read has none.
func NearMissesOf(path string) []string {
	entries, _ := os.ReadDir(filepath.Dir(path))
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return NearMisses(names, filepath.Base(path))
}

// Resembles reports whether a file name is not want, but was probably meant to be: it differs in letter
// case, in punctuation, by one typing error, or by a missing, doubled or related extension.
func Resembles(name, want string) bool {
	if name == want || strings.HasSuffix(name, "~") {
		return false
	}
	stem, extensions := splitName(name)
	wantStem, wanted := splitName(want)
	wantExtension := strings.Join(wanted, "")
	for _, e := range extensions {
		if e != wantExtension && e != "txt" && !slices.Contains(relatedExtensions[wantExtension], e) {
			return false
		}
	}
	return oneSlipApart(stem, wantStem) || stem == wantStem+wantExtension || stem == wantStem+"up"
}

var relatedExtensions = map[string][]string{
	"sh":   {"bash", "zsh", "ps1", "bat", "cmd"},
	"json": {"jsonc", "json5", "yaml", "yml"},
}

// splitName returns the parts between the dots of a name, with only their letters and digits, in lower case.
func splitName(name string) (stem string, extensions []string) {
	parts := strings.FieldsFunc(strings.Map(func(r rune) rune {
		if r == '.' || unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name), func(r rune) bool { return r == '.' })
	if len(parts) == 0 {
		return "", nil
	}
	return parts[0], parts[1:]
}

// oneSlipApart reports whether a and b differ by at most one added, missing or wrong byte, or one swap.
func oneSlipApart(a, b string) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
