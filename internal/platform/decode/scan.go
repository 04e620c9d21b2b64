package decode

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxUnknown = 16  // unknown fields that are reported
	maxName    = 64  // bytes of a name in a path
	maxEcho    = 256 // bytes of another decoder's error

	stringHeader = 16
	// What encoding/json allocates for an array or object, and for any other token,
	// when the target is an interface.
	anyContainer = 512
	anyToken     = 128
)

// scan checks JSON against a shape and adds up the cost of decoding it.
type scan struct {
	cursor
	budget
	path      []step
	unknown   []string
	ignorable Ignorable     // may be nil
	name      [maxName]byte // scratch space
	dotted    []byte        // scratch space
}

// step is one level of the path to the current value.
type step struct {
	key   []byte // quoted; nil in a list
	index int    // of the entry in its array or object
}

// scope is what a value inherits from the values around it.
type scope struct {
	lenient, growing bool
	strict           *field // the enclosing field that allows no unknown ones, if any
	max              []int
}

func scanJSON(text []byte, root *shape, ignorable Ignorable) (*scan, error) {
	s := &scan{cursor: cursor{text: text}, budget: budget{input: len(text)}, ignorable: ignorable, path: make([]step, 0, 8)}
	if err := checkSyntax(text); err != nil {
		return s, err
	}
	return s, s.value(root, scope{})
}

func (s *scan) value(of *shape, in scope) (err error) {
	in.lenient, in.growing = in.lenient || of.lenient, in.growing || of.growing
	first := s.peek()
	if first != 'n' {
		s.used += of.boxed
	}
	switch {
	case len(s.path) > maxDepth:
		return s.fail(1, fmt.Sprintf("is nested more than %d levels deep", maxDepth))
	case of.kind == kindRaw:
		s.used += rounded(len(s.skip())) + 8
	case first == 'n':
		s.token()
	case of.kind == kindStruct && first == '{':
		err = s.object(of, in)
	case of.kind == kindMap && first == '{', (of.kind == kindList || of.kind == kindBytes) && first == '[':
		err = s.collection(of, in)
	case of.kind == kindAny:
		s.untyped()
	default:
		start := s.at
		if token := s.token(); of.accepts(token) {
			s.used += textCost(token)
		} else if s.at = start; in.lenient {
			s.untyped()
		} else {
			return s.fail(len(s.path), "must be "+of.expected()+", not "+describe(token))
		}
	}
	if err == nil && s.exceeded() {
		return s.fail(s.longest(), s.problem())
	}
	return err
}

func (s *scan) object(of *shape, in scope) error {
	var seen uint64
	at := len(s.path)
	s.path = append(s.path, step{})
	for s.enter(); s.more(); s.path[at].index++ {
		key := s.token()
		s.path[at].key = key
		s.used += keyCost(key)
		i, known := of.field(s.short(key))
		if !known {
			if err := s.skipUnknown(in); err != nil {
				return err
			}
			continue
		}
		bit := uint64(1) << (i % 64)
		s.duplicates = s.duplicates || seen&bit != 0
		seen |= bit
		inner := in
		if inner.max = of.fields[i].max; of.fields[i].strict {
			inner.strict = &of.fields[i]
		}
		if err := s.value(of.fields[i].shape, inner); err != nil {
			return err
		}
	}
	s.path = s.path[:at]
	return nil
}

// collection scans a list or a map.
func (s *scan) collection(of *shape, in scope) error {
	if len(in.max) > 0 {
		if n := s.entries(); n > in.max[0] {
			return s.fail(len(s.path), fmt.Sprintf("has %d entries, at most %d", n, in.max[0]))
		}
		in.max = in.max[1:]
	}
	// Each element counts twice, because handlers often copy a list once.
	each, growth, reservable := 2*of.elem.size, (sliceGrowth-1)*of.elem.size, !in.growing
	if of.kind == kindMap {
		growth = mapEntry(stringHeader, of.elem.size)
		each, in.growing = growth+stringHeader, true
		s.used += emptyMap
	}
	at := len(s.path)
	s.path = append(s.path, step{})
	for s.enter(); s.more(); s.path[at].index++ {
		if of.kind == kindMap {
			s.path[at].key = s.token()
			s.used += textCost(s.path[at].key)
		}
		s.used += each
		s.grow(growth+of.overhead, reservable)
		if err := s.value(of.elem, in); err != nil {
			return err
		}
	}
	s.path = s.path[:at]
	return nil
}

// untyped scans a value that may be decoded into an interface.
func (s *scan) untyped() {
	for depth := 0; ; {
		token := s.token()
		change := nesting(token)
		if change > 0 {
			s.used += anyContainer
		} else {
			s.used += anyToken + textCost(token)
		}
		if depth += change; depth == 0 {
			return
		}
	}
}

// textCost returns the bytes that encoding/json allocates for a string or number.
func textCost(token []byte) int {
	switch n := len(token) - 2; {
	case token[0] != '"':
		return len(token)
	case !utf8.Valid(token):
		return 12*n + 16 // each bad byte becomes three, in a buffer that doubles
	case bytes.IndexByte(token, '\\') >= 0:
		return 2*rounded(n) + 8
	case n <= 1:
		return 0
	default:
		return rounded(n)
	}
}

// keyCost returns the bytes that encoding/json allocates to look up a field name.
func keyCost(key []byte) int {
	if len(key) <= 32 && bytes.IndexByte(key, '\\') < 0 && utf8.Valid(key) {
		return 0
	}
	return 2*textCost(key) + sliceGrowth*len(key)
}

// short unquotes a key. It does not copy one that is too long to name a field.
func (s *scan) short(key []byte) []byte {
	if len(key) > 6*maxName {
		return key[1 : len(key)-1]
	}
	return unquote(key, s.name[:])
}

// skipUnknown skips the value of a field that the target does not have.
func (s *scan) skipUnknown(in scope) error {
	value := s.skip()
	if len(s.unknown) < maxUnknown || in.strict != nil {
		s.dotted = s.appendPath(s.dotted[:0], len(s.path), false)
		switch {
		case s.ignorable != nil && s.ignorable(s.dotted, value):
		case in.strict != nil:
			return s.fail(len(s.path), "is not a field that this version knows, and it may restrict access; correct its name, remove it or upgrade the server")
		case !slices.ContainsFunc(s.unknown, func(known string) bool { return known == string(s.dotted) }):
			s.unknown = append(s.unknown, string(s.dotted))
		}
	}
	if s.exceeded() {
		return s.fail(s.longest(), s.problem())
	}
	return nil
}

// appendPath appends the first depth steps of the path.
func (s *scan) appendPath(b []byte, depth int, indexes bool) []byte {
	for _, at := range s.path[:depth] {
		if at.key == nil {
			if indexes {
				b = fmt.Appendf(b, "[%d]", at.index)
			}
			continue
		}
		if len(b) > 0 {
			b = append(b, '.')
		}
		name := s.short(at.key)
		b = append(b, name[:min(len(name), maxName)]...)
	}
	return b
}

// longest returns the depth of the array or object on the path with the most
// entries so far, or of the current value if none has many.
func (s *scan) longest() int {
	depth, most := len(s.path), 100
	for i, at := range s.path {
		if at.index > most {
			depth, most = i, at.index
		}
	}
	return depth
}

// fail reports a problem of the value at the first depth steps of the path.
func (s *scan) fail(depth int, problem string) error {
	quoted := strconv.Quote(string(s.appendPath(nil, depth, true))) // map keys may hold control characters
	return fieldError(string(s.appendPath(nil, depth, false)), quoted[1:len(quoted)-1], problem)
}

// accepts reports whether a token is a value of this scalar shape.
func (s *shape) accepts(token []byte) bool {
	first := token[0]
	number := first == '-' || first >= '0' && first <= '9'
	var err error
	switch {
	case s.kind == kindBool:
		return first == 't' || first == 'f'
	case s.kind == kindString:
		return first == '"'
	case s.kind == kindBytes:
		return first == '"' && isBase64(token)
	case s.kind == kindTime:
		err = new(time.Time).UnmarshalJSON(token)
	case s.kind == kindInt && number:
		_, err = strconv.ParseInt(string(token), 10, s.bits)
	case s.kind == kindUint && number:
		_, err = strconv.ParseUint(string(token), 10, s.bits)
	case s.kind == kindFloat && number:
		_, err = strconv.ParseFloat(string(token), s.bits)
	default:
		return false
	}
	return err == nil
}

// isBase64 checks the alphabet and the length. It leaves strings with escapes, and
// the position of the padding, to the decoder.
func isBase64(quoted []byte) bool {
	if bytes.IndexByte(quoted, '\\') >= 0 {
		return true
	}
	text := quoted[1 : len(quoted)-1]
	return len(text)%4 == 0 && len(bytes.TrimLeft(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=")) == 0
}

func (s *shape) expected() string {
	switch s.kind {
	case kindBool:
		return "true or false"
	case kindInt:
		return fmt.Sprintf("an integer of at most %d bits", s.bits)
	case kindUint:
		return fmt.Sprintf("an integer from 0 to %d", ^uint64(0)>>(64-s.bits))
	case kindFloat:
		return "a number"
	case kindString:
		return "a string"
	case kindBytes:
		return "a base64 string"
	case kindTime:
		return "a timestamp such as 2026-01-02T15:04:05Z"
	case kindList:
		return "an array"
	default:
		return "an object"
	}
}

// describe names a token without repeating a string, which may be a secret.
func describe(token []byte) string {
	switch first := token[0]; {
	case first == '{':
		return "an object"
	case first == '[':
		return "an array"
	case first == '"':
		return "this string"
	case strings.IndexByte("tf", first) >= 0:
		return string(token)
	default:
		return "the number " + fault.Clip(string(token), maxName)
	}
}
