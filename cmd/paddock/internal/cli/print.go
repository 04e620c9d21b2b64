package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/fault"
)

// unsafeRune reports whether a terminal would interpret or hide r: C0 and C1 controls,
// bidirectional and other format characters, and line separators. The two joiners are ordinary
// spelling in many scripts and in emoji.
func unsafeRune(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) && r != '\u200c' && r != '\u200d'
}

// Escape writes unsafe characters and invalid bytes as Go escapes, except the
// characters in keep.
func Escape(s, keep string) string {
	var b strings.Builder
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && n == 1 || unsafeRune(r) && !strings.ContainsRune(keep, r) {
			b.WriteString(strings.Trim(strconv.QuoteToASCII(s[:n]), `"`))
		} else {
			b.WriteString(s[:n])
		}
		s = s[n:]
	}
	return b.String()
}

// Printf is how the CLI prints messages and table rows. Only format can lay out
// lines and columns: text in the values is escaped, because it may come from a
// sandbox, an image or a registry.
func Printf(w io.Writer, format string, values ...any) {
	safe := make([]any, len(values))
	for i, v := range values {
		safe[i] = v
		if err, ok := v.(error); ok {
			safe[i] = Escape(err.Error(), "")
		} else if text := reflect.ValueOf(v); text.Kind() == reflect.String {
			safe[i] = Escape(fmt.Sprint(v), "")
		}
	}
	fmt.Fprintf(w, format, safe...)
}

// Warnf prints a warning, at most once per invocation.
func (a *App) Warnf(format string, values ...any) {
	text := fmt.Sprintf(format, values...)
	if _, printed := a.warned.LoadOrStore(text, true); !printed {
		Printf(a.Stderr, "Warning: %s\n", text)
	}
}

func (a *App) Warn(list []string) {
	for _, w := range list {
		a.Warnf("%s", w)
	}
}

// WriteJSON prints v with every unsafe character as a JSON escape, which parsers
// read back unchanged. An empty indent puts v on one line.
func WriteJSON(w io.Writer, v any, indent string) error {
	var plain, safe bytes.Buffer
	e := json.NewEncoder(&plain)
	e.SetIndent("", indent)
	if err := e.Encode(v); err != nil {
		return err
	}
	for _, r := range plain.String() {
		if r == '\n' || !unsafeRune(r) {
			safe.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&safe, `\u%04x`, unit)
		}
	}
	_, err := safe.WriteTo(w)
	return err
}

// writeYAML converts v through JSON, so that both formats use the same field names.
func writeYAML(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	var tree any
	if err := yaml.UnmarshalWithOptions(b, &tree, yaml.UseOrderedMap()); err != nil {
		return err
	}
	if b, err = yaml.Marshal(quoteUnsafe(tree)); err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}

// quotedYAML is a string that is printed in double quotes, with escapes.
type quotedYAML string

func (s quotedYAML) MarshalYAML() ([]byte, error) { return []byte(strconv.Quote(string(s))), nil }

func quoteUnsafe(v any) any {
	switch v := v.(type) {
	case string:
		if strings.ContainsFunc(v, unsafeRune) {
			return quotedYAML(v)
		}
	case []any:
		for i := range v {
			v[i] = quoteUnsafe(v[i])
		}
	case yaml.MapSlice:
		for i := range v {
			v[i] = yaml.MapItem{Key: Escape(fmt.Sprint(v[i].Key), ""), Value: quoteUnsafe(v[i].Value)}
		}
	}
	return v
}

// Show prints v in the selected output format. It calls table for the table format.
func (a *App) Show(v any, table func(w io.Writer)) error {
	switch a.Output {
	case "json":
		return WriteJSON(a.Stdout, v, "  ")
	case "yaml":
		return writeYAML(a.Stdout, v)
	}
	var rows bytes.Buffer
	table(&rows)
	w := tabwriter.NewWriter(a.Stdout, 0, 4, 2, ' ', 0)
	if _, err := io.WriteString(w, Escape(rows.String(), "\t\n")); err != nil {
		return err
	}
	return w.Flush()
}

// ShowResult is Show for the result of a call. It returns err instead if that is not nil.
func (a *App) ShowResult(v any, err error, table func(w io.Writer)) error {
	if err != nil {
		return err
	}
	return a.Show(v, table)
}

// Table returns the table function that prints header, and then calls row for each item.
func Table[T any](header string, items []T, row func(w io.Writer, item T)) func(io.Writer) {
	return func(w io.Writer) {
		fmt.Fprintln(w, header)
		for _, item := range items {
			row(w, item)
		}
	}
}

// printError prints the message, cause and remedy in d, which describes err.
func (a *App) printError(err error, d fault.Detail) {
	if a.Output == "json" {
		_ = WriteJSON(a.Stderr, map[string]fault.Detail{"error": d}, "  ") // there is nowhere else to report a failure
		return
	}
	message, cause, remedy := Escape(d.Message, ""), Escape(d.Cause, ""), Escape(d.Remedy, "")
	if d.Message == err.Error() {
		message = errorLines(err)
	}
	if local := (*fault.Error)(nil); errors.As(err, &local) {
		if local.Cause != nil && local.Cause.Error() == d.Cause {
			cause = errorLines(local.Cause)
		}
		if local.Remedy == d.Remedy {
			remedy = Escape(d.Remedy, "\n")
		}
	}
	// The message already ends with the cause.
	for _, part := range [][2]string{{"Error: ", strings.TrimSuffix(message, ": "+cause)}, {"Cause: ", cause}, {"Remedy: ", remedy}} {
		if label, text := part[0], part[1]; text != "" {
			fmt.Fprintln(a.Stderr, label+strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", len(label))))
		}
	}
}

// errorLines is the escaped text of err. The only line breaks that it keeps are
// those that errors.Join put between errors.
func errorLines(err error) string {
	text := err.Error()
	inner := []error{errors.Unwrap(err)}
	if several, ok := err.(interface{ Unwrap() []error }); ok { //nolint:errorlint // this walks the tree itself
		inner = several.Unwrap()
	}
	if !strings.Contains(text, "\n") || len(inner) == 0 || slices.Contains(inner, nil) {
		return Escape(text, "")
	}
	if errors.Join(inner...).Error() == text {
		var lines []string
		for _, e := range inner {
			lines = append(lines, errorLines(e))
		}
		return strings.Join(lines, "\n")
	}
	last := inner[len(inner)-1]
	if prefix, ok := strings.CutSuffix(text, last.Error()); ok {
		return Escape(prefix, "") + errorLines(last)
	}
	return Escape(text, "")
}
