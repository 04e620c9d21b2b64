package openapi_test

import (
	"encoding/json"
	"math/big"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

func TestSchemaTagOverridesTheGoName(t *testing.T) {
	type Released struct {
		ID string `json:"id"`
	}
	type Renamed struct {
		ID string `json:"id" schema:"Released"`
	}
	d := document()
	d.Operations[0].Out, d.Operations[1].Out = openapi.JSON(Renamed{}), openapi.JSON(Released{})
	text, err := d.YAML()
	if err != nil || strings.Contains(string(text), "Renamed") || strings.Count(string(text), "#/components/schemas/Released") != 3 {
		t.Errorf("want one schema named Released; got %v\n%s", err, text)
	}
}

// wantParts checks that the document contains each part, ignoring indentation and line breaks.
func wantParts(t *testing.T, d openapi.Document, parts ...string) {
	t.Helper()
	text, err := d.YAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), part) {
			t.Errorf("the document lacks %q", part)
		}
	}
}

func TestSchemasFollowTheJSONEncoding(t *testing.T) {
	type encoded struct {
		Until   *time.Time      `json:"until,omitzero"`
		At      time.Time       `json:"at"`
		Address netip.Addr      `json:"address"`
		Number  *big.Int        `json:"number"`
		Raw     json.RawMessage `json:"raw"`
		Port    uint16          `json:"port"`
	}
	d := document()
	d.Operations[1].Out = openapi.JSON(encoded{})
	wantParts(t, d, "until: type: string format: date-time", "at: type: string format: date-time", "address: type: string",
		"number: {}", "raw: {}", "port: type: integer", "required: - at ")
}

func TestBodiesThatAreNotJSON(t *testing.T) {
	for want, body := range map[string]openapi.Body{
		"application/x-tar: schema: type: string format: binary":             openapi.Bytes("application/x-tar"),
		`text/plain: schema: type: string "302"`:                             openapi.Bytes("text/plain"),
		"application/json: schema: {}":                                       openapi.Bytes("application/json"),
		"application/x-ndjson: schema: type: string x-item-schema: $ref: \"": {Media: "application/x-ndjson", Value: thing{}},
	} {
		d := document()
		d.Operations[1].Out = body
		wantParts(t, d, want)
	}
}

func TestErrorsOfHEADHaveNoBody(t *testing.T) {
	d := document()
	d.Operations = append(d.Operations, openapi.Operation{Method: "HEAD", Path: "/bytes"})
	wantParts(t, d, "default: description: The request was rejected or failed. security:")
}
