package store

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// Where builds the conditions of a query, all of which must hold. Its zero value matches every row.
type Where struct {
	terms []string
	Args  []any
}

// And adds a condition.
func (w *Where) And(condition string, args ...any) {
	w.terms, w.Args = append(w.terms, condition), append(w.Args, args...)
}

// AndIf adds a condition if its filter is set.
func (w *Where) AndIf(set bool, condition string, args ...any) {
	if set {
		w.And(condition, args...)
	}
}

// AndIn limits a column to the given values, if there are any.
func (w *Where) AndIn(column string, values []any) {
	w.AndIf(len(values) > 0, column+" IN ("+Placeholders(len(values))+")", values...)
}

// Empty reports whether there is no condition.
func (w *Where) Empty() bool { return len(w.terms) == 0 }

// SQL returns the WHERE clause, with a leading space.
func (w *Where) SQL() string { return " WHERE " + cmp.Or(strings.Join(w.terms, " AND "), "1 = 1") }

// Search builds a condition that holds if any of several columns contains a text, whatever the case
// of ASCII letters. No index serves it.
type Search struct {
	text, lower string
	terms       []string
	args        []any
}

// Search starts a search for text.
func (tx *Tx) Search(text string) *Search { return &Search{text: text, lower: tx.d.lower} }

func (s *Search) contains(expression, text string) {
	s.Or("INSTR("+fmt.Sprintf(s.lower, expression)+", "+fmt.Sprintf(s.lower, "?")+") > 0", text)
}

// In adds columns of text or bytes.
func (s *Search) In(columns ...string) *Search {
	for _, column := range columns {
		s.contains(column, s.text)
	}
	return s
}

// InMap adds a column that holds a map of strings as JSON. It matches keys, values and key=value.
func (s *Search) InMap(column string) *Search {
	quoted, _ := json.Marshal(s.text) // a string always encodes
	text, expression := string(quoted[1:len(quoted)-1]), "NULLIF(CAST("+column+" AS CHAR), 'null')"
	s.contains(expression, text)
	if key, value, isPair := strings.Cut(text, "="); isPair {
		s.contains(expression, key+`":"`+value)
	}
	return s
}

// Or adds another alternative.
func (s *Search) Or(condition string, args ...any) *Search {
	s.terms, s.args = append(s.terms, condition), append(s.args, args...)
	return s
}

// Where returns the condition and its arguments.
func (s *Search) Where() (string, []any) { return "(" + strings.Join(s.terms, " OR ") + ")", s.args }

// HasField returns the condition that the JSON object in a column has a field, whose path is such as "a.b". It is false if
// the column has no JSON. The path must be a constant.
func (tx *Tx) HasField(column, path string) string {
	object, at := fmt.Sprintf(tx.d.text, column), fmt.Sprintf(tx.d.text, "'$."+path+"'")
	return "(CASE WHEN JSON_VALID(" + object + ") THEN JSON_EXTRACT(" + object + ", " + at + ") IS NOT NULL ELSE 0 END)"
}
