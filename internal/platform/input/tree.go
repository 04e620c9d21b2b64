package input

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// Form is the syntactic form of a Node.
type Form int

// The forms. Null is also a key without a value.
const (
	Null Form = iota
	Text      // a string, number or boolean
	List
	Map
)

// Node is a value of a YAML or JSON file, with scalars kept as they are written.
type Node struct {
	Form  Form
	Line  int
	Key   string  // of an entry of a Map
	Value string  // of Text; for Null, its YAML spelling, if any
	Items []*Node // of a List or Map
	Flow  bool    // a Map is written in braces
	block bool    // a Text is written after | or >
}

// Setting returns the text of a scalar as a setting means it: Null is empty, and a block has no white space around it.
// It returns false for a List or a Map.
func (n *Node) Setting() (string, bool) {
	switch {
	case n.Form != Text:
		return "", n.Form == Null
	case n.block:
		return strings.TrimSpace(n.Value), true
	}
	return n.Value, true
}

// checkKeys rejects a Map that has a key twice.
func (n *Node) checkKeys() *LineError {
	seen := map[string]bool{}
	for _, entry := range n.Items {
		if n.Form == Map && seen[entry.Key] {
			return &LineError{entry.Line, fmt.Sprintf("the key %.64q is given twice", entry.Key)}
		}
		seen[entry.Key] = true
	}
	return nil
}

// maxNesting is how deep lists and maps may be nested.
const maxNesting = 100

// Tree parses UTF-8 text as JSON or, if it is not JSON, as YAML. Its errors never quote a value, which may be a secret.
func Tree(text []byte) (*Node, *LineError) {
	if json.Valid(text) {
		if err := CheckUTF8(text); err != nil {
			return nil, err
		}
		r := jsonReader{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
		r.UseNumber()
		return r.node(0)
	}
	doc := tokenize(text)
	if err := checkExpansion(doc.tokens); err != nil {
		return nil, err
	}
	body, err := doc.parse()
	if err != nil {
		return nil, err
	}
	return yamlNode(body)
}

// checkExpansion rejects aliases and deep nesting, with which a small input can exhaust memory.
func checkExpansion(tokens token.Tokens) *LineError {
	depth, dashes, line := 0, 0, 0
	for _, t := range tokens {
		if t.Position.Line != line {
			line, dashes = t.Position.Line, 0
		}
		switch t.Type {
		case token.AnchorType, token.AliasType, token.MergeKeyType:
			return &LineError{line, "YAML anchors (&), aliases (*) and merges (<<) are not supported: expand them, and quote values that start with & or *"}
		case token.SequenceStartType, token.MappingStartType:
			depth++
		case token.SequenceEndType, token.MappingEndType:
			depth--
		case token.SequenceEntryType:
			dashes++
		default:
		}
		if depth+dashes > maxNesting {
			return tooDeep(line)
		}
	}
	return nil
}

func tooDeep(line int) *LineError {
	return &LineError{line, fmt.Sprintf("nested more than %d levels deep", maxNesting)}
}

func yamlNode(from ast.Node) (*Node, *LineError) {
	if from == nil {
		return &Node{Line: 1}, nil
	}
	n := &Node{Line: from.GetToken().Position.Line}
	switch from := from.(type) {
	case *ast.NullNode:
		if t := from.GetToken(); t.Type == token.NullType {
			n.Value = t.Value
		}
	case *ast.MappingKeyNode:
		return yamlNode(from.Value)
	case *ast.TagNode:
		if !strings.HasPrefix(from.Start.Value, "!!") {
			return nil, &LineError{n.Line, "a value that begins with ! must be in quotes"}
		}
		if from.Start.Value == "!!binary" {
			return nil, &LineError{n.Line, "YAML's tag !!binary is not supported: write the value as text"}
		}
		return yamlNode(from.Value)
	case *ast.SequenceNode:
		n.Form = List
		for _, v := range from.Values {
			item, err := yamlNode(v)
			if err != nil {
				return nil, err
			}
			n.Items = append(n.Items, item)
		}
	case *ast.MappingValueNode:
		return yamlNode(ast.Mapping(from.GetToken(), false, from))
	case *ast.MappingNode:
		n.Form, n.Flow = Map, from.IsFlowStyle
		for _, pair := range from.Values {
			key, err := yamlNode(pair.Key)
			if err != nil {
				return nil, err
			}
			item, err := yamlNode(pair.Value)
			if err != nil {
				return nil, err
			}
			item.Key, item.Line = key.Value, key.Line
			n.Items = append(n.Items, item)
		}
	case *ast.StringNode:
		n.Form, n.Value = Text, from.Value
	case *ast.LiteralNode:
		n.Form, n.Value, n.block = Text, from.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode:
		n.Form, n.Value = Text, from.GetToken().Value // 1.10 stays 1.10, and 010 stays 010
	default:
		return nil, &LineError{n.Line, "must be a scalar value, a list or a mapping"}
	}
	return n, n.checkKeys()
}

// jsonReader reads valid JSON and counts its lines.
type jsonReader struct {
	*json.Decoder
	text    []byte
	counted int64 // the offset that line belongs to
	line    int
}

func (r *jsonReader) next() (json.Token, *LineError) {
	t, err := r.Token()
	r.line += bytes.Count(r.text[r.counted:r.InputOffset()], []byte("\n"))
	r.counted = r.InputOffset()
	if err != nil {
		return nil, &LineError{r.line, JSONError(err).Error()}
	}
	return t, nil
}

func (r *jsonReader) node(depth int) (*Node, *LineError) {
	t, err := r.next()
	if err != nil {
		return nil, err
	}
	n := &Node{Line: r.line}
	switch t {
	case nil:
		return n, nil
	case json.Delim('['):
		n.Form = List
	case json.Delim('{'):
		n.Form, n.Flow = Map, true
	default:
		n.Form, n.Value = Text, fmt.Sprint(t)
		return n, nil
	}
	if depth >= maxNesting {
		return nil, tooDeep(r.line)
	}
	for r.More() {
		var key json.Token = ""
		if n.Form == Map {
			if key, err = r.next(); err != nil {
				return nil, err
			}
		}
		item, err := r.node(depth + 1)
		if err != nil {
			return nil, err
		}
		item.Key = fmt.Sprint(key)
		n.Items = append(n.Items, item)
	}
	if _, err = r.next(); err != nil {
		return nil, err
	}
	return n, n.checkKeys()
}
