package decode

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// cursor moves through JSON without allocating. The text must be valid.
type cursor struct {
	text []byte
	at   int
}

// peek moves to the next value or closing bracket and returns its first byte.
func (c *cursor) peek() byte {
	for ; ; c.at++ {
		if b := c.text[c.at]; b > ' ' && b != ',' && b != ':' {
			return b
		}
	}
}

// enter moves into the array or object that comes next.
func (c *cursor) enter() {
	c.peek()
	c.at++
}

// more reports whether the current array or object has another entry, and leaves
// it if not.
func (c *cursor) more() bool {
	if b := c.peek(); b != ']' && b != '}' {
		return true
	}
	c.at++
	return false
}

// token returns the next bracket, quoted string, number or literal.
func (c *cursor) token() []byte {
	first := c.peek()
	start := c.at
	c.at++
	switch first {
	case '[', ']', '{', '}':
	case '"':
		for ; c.text[c.at] != '"'; c.at++ {
			if c.text[c.at] == '\\' {
				c.at++
			}
		}
		c.at++
	default:
		for c.at < len(c.text) && c.text[c.at] > ' ' && strings.IndexByte(",]}", c.text[c.at]) < 0 {
			c.at++
		}
	}
	return c.text[start:c.at]
}

// skip returns the whole next value.
func (c *cursor) skip() []byte {
	c.peek()
	start := c.at
	for depth := nesting(c.token()); depth > 0; {
		depth += nesting(c.token())
	}
	return c.text[start:c.at]
}

func nesting(token []byte) int {
	switch token[0] {
	case '[', '{':
		return 1
	case ']', '}':
		return -1
	}
	return 0
}

// entries counts the entries of the array or object that comes next.
func (c *cursor) entries() (n int) {
	ahead := *c
	object := ahead.peek() == '{'
	for ahead.enter(); ahead.more(); n++ {
		if ahead.skip(); object {
			ahead.skip()
		}
	}
	return n
}

// unquote returns the content of a quoted string. It uses buf if there are escapes.
func unquote(quoted, buf []byte) []byte {
	s := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(s, '\\') < 0 {
		return s
	}
	for buf = buf[:0]; len(s) > 0; {
		switch {
		case s[0] != '\\':
			buf, s = append(buf, s[0]), s[1:]
		case s[1] != 'u':
			buf, s = append(buf, "\"\\/\b\f\n\r\t"[strings.IndexByte(`"\/bfnrt`, s[1])]), s[2:]
		default:
			r := codeUnit(s)
			if s = s[6:]; bytes.HasPrefix(s, []byte(`\u`)) {
				if pair := utf16.DecodeRune(r, codeUnit(s)); pair != utf8.RuneError {
					r, s = pair, s[6:]
				}
			}
			buf = utf8.AppendRune(buf, r)
		}
	}
	return buf
}

// codeUnit returns the value of the \uXXXX escape at the start of s.
func codeUnit(s []byte) rune {
	var b [2]byte
	_, _ = hex.Decode(b[:], s[2:6]) // the text is valid
	return rune(b[0])<<8 | rune(b[1])
}
