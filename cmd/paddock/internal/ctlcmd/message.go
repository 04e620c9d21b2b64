package ctlcmd

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// fieldHelp explains the request fields whose name does not say enough.
var fieldHelp = map[protoreflect.Name]string{
	"epoch":            "epoch of the lease (default: PADDOCK_EPOCH)",
	"submission_id":    "idempotency key that makes the write safe to repeat (default: generated)",
	"version":          "version of the object, as last seen",
	"limit":            "maximum number of commands to return (default: 100)",
	"page_size":        "maximum number of entries to return (default: 10000)",
	"page_token":       "next_page_token of the previous page",
	"retry_seconds":    "delay before the next claim, 1 to 3600",
	"protocol_version": "version of the Node protocol (default: 1)",
}

// flagName turns operation_id into operation, and skip_run_ids into skip-run.
func flagName(f protoreflect.FieldDescriptor) string {
	return strings.ReplaceAll(strings.TrimSuffix(strings.TrimSuffix(string(f.Name()), "_ids"), "_id"), "_", "-")
}

// enumNames returns the values of e after UNSPECIFIED, in lower case and
// without their common prefix.
func enumNames(e protoreflect.EnumDescriptor) (words []string) {
	prefix := strings.TrimSuffix(string(e.Values().Get(0).Name()), "UNSPECIFIED")
	for i := 1; i < e.Values().Len(); i++ {
		words = append(words, strings.ToLower(strings.TrimPrefix(string(e.Values().Get(i).Name()), prefix)))
	}
	return words
}

func addRequestFlags(c *cobra.Command, m protoreflect.MessageDescriptor) {
	flags := c.Flags()
	flags.String("request", "", "the whole request as `JSON`, @FILE, or @- for standard input; flags replace its fields")
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		name, help := flagName(f), cmp.Or(fieldHelp[f.Name()], strings.ReplaceAll(string(f.Name()), "_", " "))
		switch {
		case f.IsMap():
			flags.String(name, "", help+" as a `JSON` object or @FILE")
		case f.Message() != nil && f.IsList():
			flags.String(name, "", "`JSON` array of "+string(f.Message().Name())+", or @FILE")
		case f.Message() != nil:
			flags.String(name, "", string(f.Message().Name())+" as `JSON` or @FILE")
		case f.IsList():
			flags.StringSlice(name, nil, help)
		case f.Enum() != nil:
			words := enumNames(f.Enum())
			flags.String(name, "", "one of "+strings.Join(words, ", "))
			_ = c.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
		case f.Kind() == protoreflect.BoolKind:
			flags.Bool(name, false, help)
		case f.Kind() == protoreflect.BytesKind:
			flags.String(name, "", help+" as text or @FILE")
		case f.Kind() == protoreflect.StringKind:
			flags.String(name, "", help)
		default:
			flags.Uint64(name, 0, help)
		}
	}
}

// readRequest builds a request from its flags, --request and the defaults, in
// that order of precedence.
func (t *ctl) readRequest(flags *pflag.FlagSet, m protoreflect.MessageDescriptor) (*dynamicpb.Message, error) {
	request := dynamicpb.NewMessage(m)
	whole := cmp.Or(flags.Lookup("request").Value.String(), "{}")
	text, err := t.readJSON(whole)
	if err == nil && !json.Valid(text) {
		err = fmt.Errorf("not JSON%s", syntaxErrorPosition(text))
	}
	if err == nil {
		err = protojson.Unmarshal(text, request)
	}
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "--request%s", fileSuffix(whole))
	}
	defaults := map[protoreflect.Name]string{"epoch": os.Getenv("PADDOCK_EPOCH"), "limit": "100", "protocol_version": "1"}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		flag := flags.Lookup(flagName(f))
		var value any
		switch {
		case flag.Changed:
			value, err = t.fieldValue(f, flag.Value)
		case request.Has(f):
			continue
		case defaults[f.Name()] != "":
			value = defaults[f.Name()]
		case f.Name() == "epoch":
			return nil, &fault.Error{
				Code: fault.InvalidInput, Message: "the epoch is missing", Remedy: "pass --epoch or set PADDOCK_EPOCH; `paddock ctl acquire` shows it",
			}
		default:
			continue
		}
		if err == nil {
			err = setField(request, f, value)
		}
		if err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "--%s%s", flag.Name, fileSuffix(flag.Value.String()))
		}
	}
	return request, nil
}

// fieldValue returns a value whose JSON encoding is the protobuf JSON of the flag.
func (t *ctl) fieldValue(f protoreflect.FieldDescriptor, v pflag.Value) (any, error) {
	switch list, isList := v.(pflag.SliceValue); {
	case isList:
		return list.GetSlice(), nil
	case f.Message() != nil:
		text, err := t.readJSON(v.String())
		if err == nil && !json.Valid(text) {
			err = fmt.Errorf("%.64q is not JSON%s; this flag takes a %s", text, syntaxErrorPosition(text), f.Message().Name())
		}
		return json.RawMessage(text), err
	case f.Enum() != nil:
		words := enumNames(f.Enum())
		for i, word := range words {
			if name := string(f.Enum().Values().Get(i + 1).Name()); v.String() == word || v.String() == name {
				return name, nil
			}
		}
		return nil, fmt.Errorf("%q is not one of %s", v, strings.Join(words, ", "))
	case f.Kind() == protoreflect.BoolKind:
		return v.String() == "true", nil
	case f.Kind() == protoreflect.BytesKind:
		return t.readArgument(v.String())
	}
	return v.String(), nil // protobuf JSON takes numbers as strings, with all 64 bits
}

func setField(m *dynamicpb.Message, f protoreflect.FieldDescriptor, value any) error {
	if o := f.ContainingOneof(); o != nil && m.WhichOneof(o) != nil && !m.Has(f) {
		return fmt.Errorf("cannot be combined with --%s", flagName(m.WhichOneof(o)))
	}
	text, err := json.Marshal(map[string]any{f.JSONName(): value})
	if err != nil {
		return err
	}
	part := dynamicpb.NewMessage(m.Descriptor())
	if err := protojson.Unmarshal(text, part); err != nil {
		return err
	}
	m.Clear(f)
	proto.Merge(m, part)
	return nil
}

// fileSuffix names the file of an @FILE argument, for an error.
func fileSuffix(argument string) string {
	if strings.HasPrefix(argument, "@") {
		return " " + argument
	}
	return ""
}

// syntaxErrorPosition describes the first JSON syntax error in text.
func syntaxErrorPosition(text []byte) string {
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal(text, new(json.RawMessage)), &syntax) {
		return ""
	}
	return fmt.Sprintf(" (line %d: %v)", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), syntax)
}

// readJSON is readArgument for text, in any encoding that package input reads.
func (t *ctl) readJSON(s string) ([]byte, error) {
	raw, err := t.readArgument(s)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(textfile.NewReader(bytes.NewReader(raw)))
	if err := input.CheckUTF8(text); err != nil {
		return nil, err
	}
	return text, err
}

// readArgument returns s, or the content of @FILE, or standard input for @-.
func (t *ctl) readArgument(s string) ([]byte, error) {
	path, indirect := strings.CutPrefix(s, "@")
	if !indirect {
		return []byte(s), nil
	}
	from := t.Stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		from = f
	}
	const limit = 2 * controlclient.MaxMessage // JSON is longer than the wire form
	text, err := io.ReadAll(io.LimitReader(from, limit+1))
	if len(text) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", s, limit)
	}
	return text, err
}

// showMessage prints m as protobuf JSON, or as a table of paths and values.
func (t *ctl) showMessage(m proto.Message) error {
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return err
	}
	var tree map[string]any
	if err := json.Unmarshal(text, &tree); err != nil {
		return err
	}
	return t.Show(json.RawMessage(text), func(w io.Writer) {
		if len(tree) > 0 {
			printPaths(w, "", tree)
		} else if m.ProtoReflect().Descriptor().Fields().Len() > 0 {
			fmt.Fprintln(t.Stderr, "Nothing is available.")
		}
	})
}

func printPaths(w io.Writer, path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		if len(v) == 0 {
			printPaths(w, path, "{}")
		}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			printPaths(w, path+"."+key, v[key])
		}
	case []any:
		if len(v) == 0 {
			printPaths(w, path, "[]")
		}
		for i, item := range v {
			printPaths(w, fmt.Sprintf("%s[%d]", path, i), item)
		}
	default:
		text := fmt.Sprint(v)
		if strings.ContainsFunc(text, unicode.IsControl) { // text from a sandbox must not control the terminal
			text = strconv.Quote(text)
		}
		if text != "" {
			cli.Printf(w, "%s\t%s\n", path[1:], text)
		}
	}
}
