package treetar

import (
	"crypto/rand"
	"strings"
)

// Prefixes of the temporary files that hold data until it is complete.
const (
	partNew       = ".paddock-new-"
	partReplacing = ".paddock-replace-"
)

// PartName returns a name for a temporary file that will be renamed to a new
// file, or over an existing one.
func PartName(replacing bool) string {
	if replacing {
		return partReplacing + rand.Text()
	}
	return partNew + rand.Text()
}

// IsPart reports whether name is from PartName, and with which argument.
func IsPart(name string) (is, replacing bool) {
	replacing = strings.HasPrefix(name, partReplacing)
	return replacing || strings.HasPrefix(name, partNew), replacing
}
