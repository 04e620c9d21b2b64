package openapitest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const declarations = `package p

const ModeAll = "all"

// Page holds Items.
type Page[T any] struct {
	Items []T 'json:"items" schema:"Listing"' // the newest first
}

type List Page[int]

type Request struct {
	// Mode is ModeAll unless
	// DryRun is set.
	Mode string 'json:"mode"'
	// These are optional.
	DryRun *bool 'json:"dry_run,omitempty"' // nil fills [Page.Items] of a [Page]
	ID   string 'json:"id"' // an ID, or "Mode"
	Kind string 'json:"kind"' // dns, tcp or udp
	Bare string 'json:"bare"'
	Wait bool   'json:"wait"' // see Client.Wait
}
`

func TestCommentsBecomeDescriptions(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "p.go"), []byte(strings.ReplaceAll(declarations, "'", "`")), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := readSource(dir)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"Page":           "Holds `items`.",
		"List.Items":     "The newest first.",
		"Request.Mode":   "`all` unless `dry_run` is set.",
		"Request.DryRun": "Absent fills `Listing.items` of a Listing.",
		"Request.ID":     `An ID, or "Mode".`,
		"Request.Kind":   "dns, tcp or udp.",
		// These are errors.
		"Request": "", "Request.Bare": "", "Request.Wait": "",
	} {
		owner, field, _ := strings.Cut(name, ".")
		if got, err := s.describe(owner, field); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}
