package main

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

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/input"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const (
	maxRequest      = 1 << 20 // what the master takes of a body
	maxFileMistakes = 20      // that one error lists
)

// requestFile is a request that a user wrote in YAML or JSON. The API type of the
// request decides what each scalar means, so 8080 is text where text is expected.
type requestFile struct {
	fields map[string]any // to be sent as JSON

	app      *app
	name     string
	root     reflect.Type
	mistakes []error
	places   map[string][]string // FILE:LINE: FIELD of each text value
}

// readRequestFile reads a request of type T from a file, or from standard input
// for "-". An empty name gives an empty request.
func readRequestFile[T any](a *app, name string) (*requestFile, error) {
	f := &requestFile{fields: map[string]any{}, app: a, name: name, root: reflect.TypeFor[T](), places: map[string][]string{}}
	in := a.stdin
	switch name {
	case "":
		return f, nil
	case "-":
		f.name = "standard input"
	default:
		file, err := os.Open(name)
		if err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "--file")
		}
		defer file.Close()
		in = file
	}
	text, err := input.ReadAll(in, maxRequest)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "--file %s", name)
	}
	tree, wrong := input.Tree(text)
	switch {
	case wrong != nil:
		f.mistake(wrong.Line, "", "%s", wrong.Message)
	case tree.Form == input.Null:
		f.mistake(tree.Line, "", "the file is empty")
	case tree.Form != input.Map:
		f.mistake(tree.Line, "", "must be an object, as docs/api.md has it")
	default:
		f.fields = f.object(tree, "", f.root)
	}
	if len(f.mistakes) > 0 {
		return nil, fault.Wrap(fault.InvalidInput, errors.Join(f.mistakes...), "--file %s", name)
	}
	return f, nil
}

func (f *requestFile) place(line int, path string) string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%d: %.200s", f.name, line, path), ": ")
}

func (f *requestFile) mistake(line int, path, format string, args ...any) {
	if len(f.mistakes) < maxFileMistakes {
		f.mistakes = append(f.mistakes, fmt.Errorf("%s: %s", f.place(line, path), fmt.Sprintf(format, args...)))
	}
}

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)+"`)

// locate adds the file to the master's rejection of the request, with line and
// field if the message quotes a value that the file has once.
func (f *requestFile) locate(err error) error {
	if err == nil || f.name == "" || fault.Of(err).Class != fault.Invalid {
		return err
	}
	for _, quoted := range quotedText.FindAllString(err.Error(), -1) {
		if value, bad := strconv.Unquote(quoted); bad == nil && len(f.places[value]) == 1 {
			return fmt.Errorf("%s: %w", f.places[value][0], err)
		}
	}
	return fmt.Errorf("%s: %w", f.name, err)
}

// value converts n to what JSON needs for a field of type t.
func (f *requestFile) value(n *input.Node, path string, t reflect.Type) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == reflect.TypeFor[json.RawMessage]() && n.Key == "empty_dir" {
		t = reflect.TypeFor[cubeapi.EmptyDir]()
	}
	kind := t.Kind()
	switch {
	case n.Form == input.Null:
		return nil
	case kind == reflect.Interface || t == reflect.TypeFor[json.RawMessage]():
		return map[string]any{} // the master supports none of these, and says so
	case n.Form == input.Map && (kind == reflect.Struct || kind == reflect.Map):
		return f.object(n, path, t)
	case n.Form == input.List && kind == reflect.Slice:
		list := make([]any, len(n.Items))
		for i, item := range n.Items {
			list[i] = f.item(item, path, t.Elem())
		}
		return list
	case n.Form == input.Text && kind != reflect.Struct && kind != reflect.Map && kind != reflect.Slice:
		v, err := scalarOf(n.Value, t)
		if err != nil {
			f.mistake(n.Line, path, "%.64q: %v", n.Value, err)
		}
		f.places[n.Value] = append(f.places[n.Value], f.place(n.Line, path))
		return v
	}
	hint := ""
	if kind == reflect.String {
		hint = "; put it in quotes if it begins with a bracket or contains a colon and a space"
	}
	f.mistake(n.Line, path, "must be %s%s", input.Kind(t), hint)
	return nil
}

// item is value for the user's own data, where ~ and null are text too: an
// argument, a label, the value of a variable.
func (f *requestFile) item(n *input.Node, path string, t reflect.Type) any {
	if n.Form == input.Null && t.Kind() == reflect.String {
		return n.Value
	}
	return f.value(n, path, t)
}

func scalarOf(text string, t reflect.Type) (any, error) {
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
func (f *requestFile) object(n *input.Node, path string, t reflect.Type) map[string]any {
	out, fields := map[string]any{}, jsonFields(t)
	for _, entry := range n.Items {
		key, at := entry.Key, strings.TrimPrefix(path+"."+entry.Key, ".")
		for name := range fields {
			if strings.EqualFold(name, key) { // as the master matches them
				key = name
			}
		}
		if _, twice := out[key]; twice {
			f.mistake(entry.Line, at, "is given twice")
			continue
		}
		switch field := fields[key]; {
		case t.Kind() == reflect.Map:
			out[key] = f.item(entry, at, t.Elem())
		case field == nil:
			out[key] = nil // so that the response lists it in its warnings
			f.unknown(entry, at, t)
		case t == reflect.TypeFor[cubeapi.KeyValue]():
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

// check reads sizes and networks here, where their line is known.
func (f *requestFile) check(n *input.Node, path, field string) {
	var err error
	switch {
	case field == "allowOut" || field == "denyOut":
		for _, item := range n.Items {
			f.app.warnHostBits(f.place(item.Line, path), item.Value)
		}
	case n.Form != input.Text || n.Value == "":
	case field == "cpu":
		_, err = sandbox.MilliCPU(n.Value)
	case slices.Contains([]string{"mem", "shm", "writable_layer_size", "size_limit"}, field):
		_, err = sandbox.Bytes(n.Value, "")
	}
	if wrong := (*fault.Error)(nil); errors.As(err, &wrong) {
		f.mistake(n.Line, path, "%s", wrong.Message)
	}
}

// unknown reports a field that the struct t does not have. A template takes
// none. A sandbox request ignores them, unless a network policy depends on it.
func (f *requestFile) unknown(n *input.Node, path string, t reflect.Type) {
	name, _ := nearestField(n.Key, t)
	switch {
	case f.root == reflect.TypeFor[cubeapi.TemplateCreateRequest]():
		f.mistake(n.Line, path, "a template has no such field; the nearest is %s", name)
	case t == reflect.TypeFor[cubeapi.NetworkConfig]():
		f.mistake(n.Line, path, "a network policy has no such field; the nearest is %s", name)
	case looksLikePolicy(n):
		f.mistake(n.Line, path, "no such field; a network policy goes under cube_network_config, at the top level")
	default:
		f.app.warnf("%s: unknown field %.64q was ignored; the nearest is %s", f.place(n.Line, ""), path, name)
		f.app.warned.Store(fmt.Sprintf("unknown field %q was ignored", path), true) // the master's words, without the line
	}
}

// looksLikePolicy reports whether n, or anything in it, is named like a network
// policy or one of its restrictions.
func looksLikePolicy(n *input.Node) bool {
	name, distance := nearestField(n.Key, reflect.TypeFor[cubeapi.NetworkConfig]())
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
