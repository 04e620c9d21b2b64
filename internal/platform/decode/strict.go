package decode

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"
)

// StrictObject accepts only one JSON object that all parsers read alike: UTF-8, at
// most depth levels, no number beyond a float64, and no name twice after normalize.
func StrictObject(text []byte, depth int, normalize func(string) string) error {
	c := &cursor{text: text}
	if !utf8.Valid(text) || checkSyntax(text) != nil || c.peek() != '{' {
		return errors.New("not a single JSON object in UTF-8")
	}
	return strictValue(c, depth, normalize)
}

func strictValue(c *cursor, depth int, normalize func(string) string) error {
	first := c.peek()
	if first != '[' && first != '{' {
		if token := c.token(); first == '-' || first >= '0' && first <= '9' {
			if _, err := strconv.ParseFloat(string(token), 64); err != nil {
				return errors.New("a number is out of range")
			}
		}
		return nil
	}
	if depth == 0 {
		return errors.New("nested too deeply")
	}
	var names []string
	if first == '{' {
		names = make([]string, 0, c.entries())
	}
	for c.enter(); c.more(); {
		if first == '{' {
			var buf [maxName]byte
			names = append(names, normalize(string(unquote(c.token(), buf[:]))))
		}
		if err := strictValue(c, depth-1, normalize); err != nil {
			return err
		}
	}
	slices.Sort(names)
	for i := 1; i < len(names); i++ {
		if names[i] == names[i-1] {
			return fmt.Errorf("duplicate key %.64q", names[i])
		}
	}
	return nil
}
