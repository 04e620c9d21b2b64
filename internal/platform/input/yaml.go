package input

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// document is the tokens of a YAML file.
type document struct {
	tokens token.Tokens
	text   string
}

// tokenize splits UTF-8 text into tokens. Line ends may be LF, CRLF or CR.
func tokenize(text []byte) document {
	s := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))
	return document{tokens: lexer.Tokenize(s), text: s}
}

// parse returns the body of the file's only document, or nil if it is empty.
func (d document) parse() (ast.Node, *LineError) {
	if err := d.check(); err != nil {
		return nil, err
	}
	file, err := parser.Parse(d.tokens, 0, parser.AllowDuplicateMapKey()) // Node.checkKeys finds those, in JSON too
	if err != nil {
		return nil, d.explain(err)
	}
	for _, doc := range file.Docs {
		if _, directive := doc.Body.(*ast.DirectiveNode); doc.Body != nil && !directive {
			return doc.Body, nil
		}
	}
	return nil, nil
}

// invisible matches characters that look like a space, or like nothing, and that
// YAML treats as letters.
const invisible = `[\x{a0}\x{2000}-\x{200b}\x{202f}\x{2060}\x{3000}\x{feff}]`

var (
	invisibleAtEdge    = regexp.MustCompile(`^(` + invisible + `)|(` + invisible + `)$`)
	invisibleSeparator = regexp.MustCompile(`^[ \t-]*(?:[\w."/-]+:)?(` + invisible + `)`)
	tabIndent          = regexp.MustCompile(`^ *\t\s*[^\s#]`)
)

func invisibleError(line int, char string) *LineError {
	r, _ := utf8.DecodeRuneInString(char)
	name := "an invisible character"
	if unicode.IsSpace(r) {
		name = "a special space"
	}
	if r == '\u00a0' || r == '\u202f' {
		name = "a no-break space"
	}
	return &LineError{line, fmt.Sprintf("the line has %s (%U), probably pasted from a web page: retype it with ordinary spaces", name, r)}
}

// check finds the mistakes that the parser would accept with another meaning.
func (d document) check() *LineError {
	valid := utf8.ValidString(d.text)
	content, ended, directive := false, 0, 0
	for _, t := range d.tokens {
		line := t.Position.Line
		switch {
		case t.Type == token.CommentType, line == directive:
			continue
		case t.Type == token.DirectiveType:
			directive = line
			continue
		case t.Type == token.DocumentHeaderType, t.Type == token.DocumentEndType:
			if content && ended == 0 {
				ended = line
			}
			continue
		case ended > 0:
			return &LineError{ended, "the file has a second document: only one is allowed"}
		case !valid && strings.ContainsRune(t.Value, utf8.RuneError):
			return &LineError{line, notUTF8}
		}
		content = true
		if t.Type != token.StringType {
			continue
		}
		if m := invisibleAtEdge.FindString(t.Value); m != "" && t.NextType() == token.MappingValueType {
			return invisibleError(line, m)
		}
		// "key:<no-break space>value" is one string, at the start of its line.
		startsLine := t.Prev == nil || t.Prev.Position.Line != line && t.Prev.Type != token.LiteralType && t.Prev.Type != token.FoldedType
		if m := invisibleSeparator.FindStringSubmatch(t.Value); m != nil && startsLine {
			return invisibleError(line, m[1])
		}
	}
	return nil
}

const notYAML = "not valid YAML or JSON"

// explain converts a parser error to a message for the user.
func (d document) explain(err error) *LineError {
	e := &LineError{Message: notYAML}
	var syntax yaml.Error
	if errors.As(err, &syntax) {
		e.Message += ": " + syntax.GetMessage()
		if t := syntax.GetToken(); t != nil && t.Position != nil {
			e.Line = t.Position.Line
		}
	}
	// The parser reports these mistakes up to a line away from where they are.
	lines := strings.Split(d.text, "\n")
	for _, n := range []int{e.Line, e.Line - 1, e.Line + 1} {
		if n < 1 || n > len(lines) {
			continue
		}
		if hint := pasteHint([]byte(lines[n-1])); hint != "" {
			return &LineError{n, hint}
		}
		if tabIndent.MatchString(lines[n-1]) {
			return &LineError{n, "the line is indented with a tab: YAML needs spaces"}
		}
		if m := invisibleSeparator.FindStringSubmatch(lines[n-1]); m != nil {
			return invisibleError(n, m[1])
		}
	}
	return e
}
