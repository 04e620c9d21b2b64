package store

import (
	"encoding/json"
	"fmt"
	"strings"
)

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
	quoted, _ := json.Marshal(s.text) //nolint:errchkjson // a string always encodes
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
