package openapi_test

import (
	"strings"
	"testing"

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
