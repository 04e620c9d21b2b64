package netpolicy

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// PartKind says what a ValuePart holds.
type PartKind int

// The kinds of parts.
const (
	PartLiteral PartKind = iota // text that may be a key
	PartPlain                   // a scheme such as "Bearer ", a user name or a separator, beside a placeholder
	PartSecret                  // the name of a secret
	PartSealed                  // a literal that the master has encrypted, in base64
	PartEncode                  // has no text; the parts after it are sent in base64
)

// ValuePart is a piece of an injection rule's value.
type ValuePart struct {
	Kind PartKind
	Text string
}

const (
	maxLiteralBytes = 2048
	maxSealedBytes  = 4096 // holds maxLiteralBytes in maxValueParts
	maxValueParts   = 17

	encodeStart, encodeEnd = "${base64(", ")}"
)

var (
	placeholder = lazyregexp.New(`^\$\{(secrets|sealed)\.([A-Za-z0-9_-]+)\}`)
	userName    = lazyregexp.New(`^[^:]{1,254}:$`)
	plainText   = lazyregexp.New(`^[ ,;:"]{0,4}([A-Za-z_-]{1,20}[ =]"?)?$`)
)

// ValueParts splits the value of a normalized rule.
func ValueParts(value string) []ValuePart {
	parts, _ := parseValue(value) // Normalize has checked it
	return parts
}

// parseValue splits a value at its placeholders, or says what is wrong with it.
func parseValue(value string) (parts []ValuePart, problem string) {
	scheme, inner, encoded := strings.Cut(value, encodeStart)
	if !encoded {
		return parseParts(value)
	}
	inner, closed := strings.CutSuffix(inner, encodeEnd)
	if !closed || !plainText.MatchString(scheme) {
		return nil, "${base64(...)} must end the value, and only a scheme may precede it, as in Basic ${base64(USER:${secrets.NAME})}"
	}
	parts, problem = parseParts(inner)
	if len(parts) == 2 && parts[0].Kind == PartLiteral && parts[1].Kind == PartSecret && userName.MatchString(parts[0].Text) {
		parts[0].Kind = PartPlain
	}
	return append([]ValuePart{{PartPlain, scheme}, {Kind: PartEncode}}, parts...), problem
}

func parseParts(value string) (parts []ValuePart, problem string) {
	if value == "" || !tenant.IsHeaderText(value) {
		return nil, "the value must be text without line breaks or control characters, and not empty"
	}
	var size [PartSealed + 1]int
	for rest := value; rest != ""; {
		part, n := nextPart(rest)
		if n == 0 {
			return nil, "${ in a value must start a placeholder of the form ${secrets.NAME}"
		}
		if part.Kind == PartLiteral && n < len(value) && plainText.MatchString(part.Text) {
			part.Kind = PartPlain
		}
		parts, rest = append(parts, part), rest[n:]
		size[part.Kind] += len(part.Text)
		if len(parts) > maxValueParts || size[PartLiteral] > maxLiteralBytes || size[PartSealed] > maxSealedBytes {
			return nil, "the value is too long: use at most 2048 bytes of text and 8 placeholders"
		}
	}
	return parts, ""
}

// nextPart returns the first part of s and its length, which is 0 for a malformed placeholder.
func nextPart(s string) (ValuePart, int) {
	if text, _, _ := strings.Cut(s, "${"); text != "" {
		return ValuePart{PartLiteral, text}, len(text)
	}
	m := placeholder.FindStringSubmatch(s)
	if m == nil {
		return ValuePart{}, 0
	}
	if m[1] == "sealed" {
		return ValuePart{PartSealed, m[2]}, len(m[0])
	}
	name, err := tenant.ParseSecretRef(m[2])
	if err != nil {
		return ValuePart{}, 0
	}
	return ValuePart{PartSecret, name}, len(m[0])
}

// JoinValue is the inverse of ValueParts.
func JoinValue(parts []ValuePart) string {
	var b strings.Builder
	for i, p := range parts {
		switch p.Kind {
		case PartEncode:
			return b.String() + encodeStart + JoinValue(parts[i+1:]) + encodeEnd
		case PartSecret:
			b.WriteString("${secrets." + p.Text + "}")
		case PartSealed:
			b.WriteString("${sealed." + p.Text + "}")
		case PartLiteral, PartPlain:
			b.WriteString(p.Text)
		}
	}
	return b.String()
}

// Render returns the value to send, once each placeholder's part has the text that it stands for.
func Render(parts []ValuePart) string {
	var b strings.Builder
	for i, p := range parts {
		if p.Kind == PartEncode {
			return b.String() + base64.StdEncoding.EncodeToString([]byte(Render(parts[i+1:])))
		}
		b.WriteString(p.Text)
	}
	return b.String()
}

// HasLiteral reports whether a normalized rule has text that must not be stored unencrypted.
func HasLiteral(r client.InjectRule) bool {
	return slices.ContainsFunc(ValueParts(r.Value), func(p ValuePart) bool { return p.Kind == PartLiteral })
}

// SecretNames returns the sorted names of the secrets that normalized rules use.
func SecretNames(rules ...client.InjectRule) (names []string) {
	for _, r := range rules {
		for _, p := range ValueParts(r.Value) {
			if p.Kind == PartSecret {
				names = append(names, p.Text)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
