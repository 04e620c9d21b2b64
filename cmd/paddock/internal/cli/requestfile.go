package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const (
	maxRequest    = 1 << 20 // the master's limit on request bodies
	maxFileErrors = 20      // reported in one error
)

// RequestFile is a request that a user wrote in YAML or JSON. The API type of the
// request decides what each scalar means, so 8080 is text where text is expected.
type RequestFile struct {
	Fields map[string]any // to be sent as JSON
	Name   string         // for messages

	app       *App
	root      reflect.Type
	errs      []error
	positions map[string][]string // FILE:LINE: FIELD of each text value
}

// ReadRequestFile reads a request of type T from a file, or from standard input
// for "-". An empty name gives an empty request.
func ReadRequestFile[T any](a *App, name string) (*RequestFile, error) {
	f := &RequestFile{Fields: map[string]any{}, app: a, Name: name, root: reflect.TypeFor[T](), positions: map[string][]string{}}
	in := a.Stdin
	switch name {
	case "":
		return f, nil
	case "-":
		f.Name = "standard input"
	default:
		file, err := os.Open(name)
		if err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "--file")
		}
		defer file.Close()
		in = file
	}
	text, err := textfile.ReadAll(in, maxRequest)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "--file %s", name)
	}
	tree, invalid := input.Tree(text)
	switch {
	case invalid != nil:
		f.addError(invalid.Line, "", "%s", invalid.Message)
	case tree.Form == input.Null:
		f.addError(tree.Line, "", "the file is empty")
	case tree.Form != input.Map:
		f.addError(tree.Line, "", "must be an object; see docs/api.md")
	default:
		f.Fields = f.object(tree, "", f.root)
	}
	if len(f.errs) > 0 {
		return nil, fault.Wrap(fault.InvalidInput, errors.Join(f.errs...), "--file %s", name)
	}
	return f, nil
}

func (f *RequestFile) position(line int, path string) string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%d: %.200s", f.Name, line, path), ": ")
}

func (f *RequestFile) addError(line int, path, format string, args ...any) {
	if len(f.errs) < maxFileErrors {
		f.errs = append(f.errs, fmt.Errorf("%s: %s", f.position(line, path), fmt.Sprintf(format, args...)))
	}
}

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)+"`)

// Locate prefixes the master's validation error with the file name. It adds the line and field if
// the message quotes a value that occurs once in the file.
func (f *RequestFile) Locate(err error) error {
	if err == nil || f.Name == "" || fault.Of(err).Class != fault.ClassInvalid {
		return err
	}
	for _, quoted := range quotedText.FindAllString(err.Error(), -1) {
		if value, bad := strconv.Unquote(quoted); bad == nil && len(f.positions[value]) == 1 {
			return fmt.Errorf("%s: %w", f.positions[value][0], err)
		}
	}
	return fmt.Errorf("%s: %w", f.Name, err)
}

// value converts n to what JSON needs for a field of type t.
func (f *RequestFile) value(n *input.Node, path string, t reflect.Type) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[json.RawMessage]() && n.Key == "empty_dir" {
		t = reflect.TypeFor[client.EmptyDir]()
	}
	kind := t.Kind()
	switch {
	case n.Form == input.Null:
		return nil
	case kind == reflect.Interface || t == reflect.TypeFor[json.RawMessage]():
		return map[string]any{} // the master rejects these fields itself
	case n.Form == input.Map && (kind == reflect.Struct || kind == reflect.Map):
		return f.object(n, path, t)
	case n.Form == input.List && kind == reflect.Slice:
		list := make([]any, len(n.Items))
		for i, item := range n.Items {
			list[i] = f.item(item, path, t.Elem())
		}
		return list
	case n.Form == input.Text && kind != reflect.Struct && kind != reflect.Map && kind != reflect.Slice:
		v, err := parseScalar(n.Value, t)
		if err != nil {
			f.addError(n.Line, path, "%.64q: %v", n.Value, err)
		}
		f.positions[n.Value] = append(f.positions[n.Value], f.position(n.Line, path))
		return v
	}
	hint := ""
	if kind == reflect.String {
		hint = "; put it in quotes if it begins with a bracket or contains a colon and a space"
	}
	f.addError(n.Line, path, "must be %s%s", input.Kind(t), hint)
	return nil
}

// item is like value, but treats ~ and null as text. It is for user data: arguments, labels and
// environment values.
func (f *RequestFile) item(n *input.Node, path string, t reflect.Type) any {
	if n.Form == input.Null && t.Kind() == reflect.String {
		return n.Value
	}
	return f.value(n, path, t)
}

func parseScalar(text string, t reflect.Type) (any, error) {
	switch t.Kind() {
	case reflect.String:
		return text, nil
	case reflect.Bool:
		return input.Bool(text)
	}
	if len(text) > 100 {
		return nil, errRange
	}
	if x, err := strconv.ParseFloat(text, 64); err == nil && x == math.Trunc(x) && math.Abs(x) < 1<<53 {
		text = strconv.FormatInt(int64(x), 10) // also 4096.0 and 1e3
	}
	n, err := input.Int(text)
	if err != nil {
		return nil, err
	}
	if json.Unmarshal([]byte(n.String()), reflect.New(t).Interface()) != nil {
		return nil, errRange
	}
	return json.Number(n.String()), nil
}

// object converts the entries of n for a struct or map of type t.
func (f *RequestFile) object(n *input.Node, path string, t reflect.Type) map[string]any {
	out, fields := map[string]any{}, jsonFields(t)
	for _, entry := range n.Items {
		key, at := entry.Key, strings.TrimPrefix(path+"."+entry.Key, ".")
		for name := range fields {
			if strings.EqualFold(name, key) { // the master also ignores case
				key = name
			}
		}
		if _, duplicate := out[key]; duplicate {
			f.addError(entry.Line, at, "duplicate field")
			continue
		}
		switch field := fields[key]; {
		case t.Kind() == reflect.Map:
			out[key] = f.item(entry, at, t.Elem())
		case field == nil:
			out[key] = nil // so that the response lists it in its warnings
			f.unknown(entry, at, t)
		case t == reflect.TypeFor[client.KeyValue]():
			out[key] = f.item(entry, at, field)
		default:
			out[key] = f.value(entry, at, field)
			f.check(entry, at, key)
		}
	}
	return out
}

// jsonFields returns the types of a struct's fields by their JSON names.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	if t.Kind() != reflect.Struct {
		return nil
	}
	fields := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && name != "-" {
			fields[name] = field.Type
		}
	}
	return fields
}

// check validates sizes and networks locally, where the line number is known.
func (f *RequestFile) check(n *input.Node, path, field string) {
	var err error
	switch {
	case field == "allowOut" || field == "denyOut":
		for _, item := range n.Items {
			f.app.WarnHostBits(f.position(item.Line, path), item.Value)
		}
	case n.Form != input.Text || n.Value == "":
	case field == "cpu":
		_, err = sandbox.MilliCPU(n.Value)
	case slices.Contains([]string{"mem", "shm", "writable_layer_size", "size_limit"}, field):
		_, err = sandbox.Bytes(n.Value, "")
	}
	if invalid := (*fault.Error)(nil); errors.As(err, &invalid) {
		f.addError(n.Line, path, "%s", invalid.Message)
	}
}

// unknown reports a field that the struct t does not have. The master decides about the harmless-looking ones
// in a sandbox request, because it accepts some of CubeSandbox's.
func (f *RequestFile) unknown(n *input.Node, path string, t reflect.Type) {
	name, _ := nearestField(n.Key, t)
	switch {
	case f.root == reflect.TypeFor[client.TemplateCreateRequest]():
		f.addError(n.Line, path, "a template has no such field; the nearest is %s", name)
	case t == reflect.TypeFor[client.NetworkConfig]():
		f.addError(n.Line, path, "a network policy has no such field; the nearest is %s", name)
	case strings.Contains(path, "security_context.") || t == reflect.TypeFor[client.InjectRule]() || t == reflect.TypeFor[client.NamedVolumeMount]():
		f.addError(n.Line, path, "no such field, and it may restrict access; the nearest is %s", name)
	case looksLikePolicy(n):
		f.addError(n.Line, path, "no such field; a network policy goes under cube_network_config, at the top level")
	}
}

// looksLikePolicy reports whether n, or anything in it, is named like a network
// policy or one of its restrictions.
func looksLikePolicy(n *input.Node) bool {
	name, distance := nearestField(n.Key, reflect.TypeFor[client.NetworkConfig]())
	key := foldName(n.Key)
	return distance <= 2 && name != "rules" || strings.Contains(key, "network") && key != "networktype" || strings.HasPrefix(key, "cubevs") ||
		slices.ContainsFunc(n.Items, looksLikePolicy)
}

// nearestField returns the field of t whose name is most like key.
func nearestField(key string, t reflect.Type) (nearest string, distance int) {
	distance = math.MaxInt
	for _, name := range slices.Sorted(maps.Keys(jsonFields(t))) {
		if d := input.Distance(foldName(key[:min(len(key), 64)]), foldName(name)); d < distance {
			nearest, distance = name, d
		}
	}
	return nearest, distance
}

// foldName removes the differences between camelCase, snake_case and kebab-case.
func foldName(s string) string {
	return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(s, "_", ""), "-", ""))
}
