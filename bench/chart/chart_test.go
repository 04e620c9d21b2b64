package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
)

func TestBarsShowTheDistanceFromTheBound(t *testing.T) {
	var out strings.Builder
	err := run(strings.NewReader(`{"figure":"met<","value":1.5,"unit":"x","note":"a; bound 3"}
{"figure":"no bound","value":1,"unit":"x","note":"a"}
{"figure":"no ratio","value":1,"unit":"MB","note":"bound 3"}
{"figure":"missed","value":0.1,"unit":"x","note":"a; bound: at least 0.4"}`), &out)
	if err != nil {
		t.Fatal(err)
	}
	type bar struct {
		X     string `xml:"x,attr"`
		Width string `xml:"width,attr"`
	}
	var svg struct {
		Bars  []bar    `xml:"rect"`
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(out.String()), &svg); err != nil {
		t.Fatal(err)
	}
	if want := []bar{{"410.0", "60.0"}, {"470.0", "120.0"}}; !slices.Equal(svg.Bars[1:], want) {
		t.Errorf("bars %v, want %v", svg.Bars[1:], want)
	}
	if want := []string{"met<", "1.50 (at most 3)", "missed", "0.10 (at least 0.4)"}; !slices.Equal(svg.Texts[len(svg.Texts)-4:], want) {
		t.Errorf("texts %q, want them to end with %q", svg.Texts, want)
	}
}

func TestBadInputDrawsNothing(t *testing.T) {
	for _, in := range []string{"", "FIGURE VALUE", `{"figure":"a","value":0,"unit":"x","note":"bound 1"}`} {
		var out strings.Builder
		if err := run(strings.NewReader(in), &out); err == nil || out.Len() > 0 {
			t.Errorf("%q: error %v, output %q", in, err, out.String())
		}
	}
}
