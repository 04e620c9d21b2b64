// Command chart draws the ratios that have a bound. It reads the -json output of any benchmarks, and writes SVG.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"math"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/bench"
)

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

// boundNote ends the note of a figure that has a bound.
var boundNote = regexp.MustCompile(`bound(: at least)? ([0-9.]+)$`)

// row is one bar.
type row struct {
	name, label string
	excess      float64 // how many times worse than its bound the figure is; at most 1 meets it
}

func run(in io.Reader, out io.Writer) error {
	rows, err := read(in)
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return errors.New("the input has no ratio with a bound: pipe in the output of a benchmark's -json")
	}
	_, err = io.WriteString(out, draw(rows))
	return err
}

func read(in io.Reader) (rows []row, err error) {
	for d := json.NewDecoder(in); ; {
		var f bench.Figure
		if err := d.Decode(&f); errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return nil, fmt.Errorf("the input is not a benchmark's -json output: %w", err)
		}
		m := boundNote.FindStringSubmatch(f.Note)
		if m == nil || f.Unit != "x" {
			continue
		}
		bound, err := strconv.ParseFloat(m[2], 64)
		if err != nil || bound <= 0 || f.Value <= 0 {
			return nil, fmt.Errorf("%s: the value and the bound must be positive numbers", f.Name)
		}
		r := row{f.Name, fmt.Sprintf("%.2f (at most %s)", f.Value, m[2]), f.Value / bound}
		if m[1] != "" {
			r = row{f.Name, fmt.Sprintf("%.2f (at least %s)", f.Value, m[2]), bound / f.Value}
		}
		rows = append(rows, r)
	}
}

// The layout, in pixels. Bars start at the bound, on a logarithmic scale that ends at a factor of 8.
const (
	width, top, rowHeight = 820, 52, 26
	boundX, doubling      = 470, 60
	doublings             = 3
)

func draw(rows []row) string {
	var b strings.Builder
	height := top + len(rows)*rowHeight + 10
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="13">`+"\n", width, height)
	b.WriteString(`<title>Figures against their bounds</title>` + "\n" + `<rect width="100%" height="100%" fill="white"/>` + "\n")
	text := func(x, y int, anchor, s string) {
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="%s">%s</text>`+"\n", x, y, anchor, html.EscapeString(s))
	}
	text(boundX-doubling/2, 18, "end", "better than the bound")
	text(boundX+doubling/2, 18, "start", "worse than the bound")
	for i := -doublings; i <= doublings; i++ {
		x, label, color := boundX+i*doubling, fmt.Sprintf("%d×", 1<<max(i, -i)), "#ddd"
		if i == 0 {
			label, color = "bound", "#222"
		}
		text(x, top-12, "middle", label)
		fmt.Fprintf(&b, `<path d="M%d %dV%d" stroke="%s"/>`+"\n", x, top-6, height-10, color)
	}
	for i, r := range rows {
		y, color := top+i*rowHeight, "#1f77b4"
		if r.excess > 1 {
			color = "#d9730d"
		}
		length := max(-doublings, min(doublings, math.Log2(r.excess))) * doubling
		fmt.Fprintf(&b, `<rect x="%.1f" y="%d" width="%.1f" height="16" fill="%s"/>`+"\n", boundX+min(0, length), y, math.Abs(length), color)
		text(10, y+13, "start", r.name)
		text(width-10, y+13, "end", r.label)
	}
	return b.String() + "</svg>\n"
}
