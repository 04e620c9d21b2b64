package cli

import (
	"cmp"
	"io"
	"maps"
	"slices"
	"strings"
)

// OrDash returns s, or a dash for an empty table cell.
func OrDash(s string) string { return cmp.Or(s, "-") }

func JoinOrDash(list []string) string { return OrDash(strings.Join(list, ",")) }

// FormatLabels returns key=value pairs, sorted and separated by commas.
func FormatLabels(labels map[string]string) string {
	var words []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		words = append(words, key+"="+labels[key])
	}
	return strings.Join(words, ",")
}

// OneLine flattens s to fit one table cell.
func OneLine(s string) string {
	return strings.NewReplacer("\n", "; ", "\t", " ", "\r", "").Replace(strings.TrimSpace(s))
}

// Field prints the row "name: value" of a detail view, unless value is empty.
func Field(w io.Writer, name, value string) {
	if value != "" {
		Printf(w, "%s:\t%s\n", name, value)
	}
}
