package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
)

// Edit returns the text of a configuration file with one setting changed. Comments and all other
// lines stay, unless the setting is inside braces; the file is then rewritten in block style.
// Secrets are refused, because the value comes from a command line.
func Edit(text []byte, key, value string) ([]byte, error) {
	c := Default()
	fields := fieldsOf(&c)
	r := newFileReader("the configuration file", fields, sources{})
	f, known := r.fields[key]
	switch {
	case !known:
		return nil, fault.New(fault.BadConfig, "%s: unknown setting; did you mean %s?", key, r.nearest(key))
	case f.secret():
		return nil, fault.New(fault.BadConfig, "%s: is a secret, and other users can read command lines; put it in the configuration file", key)
	}
	if r.read(text); len(r.errs) > 0 {
		return nil, joinErrors(r.errs)
	}
	if r.from[f.aliasKey] != "" {
		key = f.aliasKey
	}
	if err := f.set(value); err != nil && value != "" {
		return nil, fault.Wrap(fault.BadConfig, err, "%s", key)
	}
	edited, err := put(string(text), key, quote(value))
	if errors.Is(err, errFlowStyle) {
		if edited, err = blockStyle(fields, r.from); err == nil {
			edited, err = put(edited, key, quote(value))
		}
	}
	return []byte(edited), err
}

var errFlowStyle = errors.New("the mapping is in flow style")

// blockStyle renders the settings that have a source in from as block-style YAML.
func blockStyle(fields []field, from sources) (text string, err error) {
	for _, f := range withAliases(fields) {
		if from[f.key] == "" {
			continue
		}
		value := quote(f.text())
		if f.value.Kind() == reflect.String { // text hides secrets and passwords
			value = quote(f.value.String())
		} else if list, ok := f.value.Interface().([]string); ok {
			quoted := make([]string, len(list))
			for i, item := range list {
				quoted[i] = strconv.Quote(item)
			}
			value = "[" + strings.Join(quoted, ", ") + "]"
		}
		if text, err = put(text, f.key, value); err != nil {
			return "", err
		}
	}
	return text, nil
}

// plainScalar matches values that mean the same without quotes.
var plainScalar = regexp.MustCompile(`^(true|false|[/0-9][\w./-]*(:\d+)?)$`)

func quote(value string) string {
	if plainScalar.MatchString(value) {
		return value
	}
	return strconv.Quote(value)
}

// put sets a dotted key in a block mapping to value, which is YAML on one line.
func put(text, key, value string) (string, error) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	node, parseErr := input.Tree([]byte(text))
	if parseErr != nil {
		return "", parseErr
	}
	var lines []string
	if text != "" {
		lines = strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	}
	from, to, column := len(lines), len(lines), 0 // the lines to replace, and their indentation
	for node.Form == input.Map {
		if node.Flow {
			return "", errFlowStyle
		}
		column = indentation(lines[node.Items[0].Line-1])
		i := slices.IndexFunc(node.Items, func(entry *input.Node) bool { return strings.HasPrefix(key+".", entry.Key+".") })
		if i < 0 {
			break
		}
		node = node.Items[i]
		line := node.Line - 1
		to = endOfEntry(lines, line)
		if node.Key == key {
			return splice(lines, line, to, []string{strings.Repeat(" ", column) + key + ": " + value}), nil
		}
		from, column = to, column+2
		key = strings.TrimPrefix(key, node.Key+".")
	}
	var added []string
	for depth, name := range strings.Split(key, ".") {
		added = append(added, fmt.Sprintf("%*s%s:", column+2*depth, "", name))
	}
	added[len(added)-1] += " " + value
	return splice(lines, from, to, added), nil
}

func splice(lines []string, from, to int, with []string) string {
	return strings.Join(slices.Replace(lines, from, to, with...), "\n") + "\n"
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// endOfEntry returns the index after the last line of the entry whose key is on the given line.
func endOfEntry(lines []string, line int) int {
	end, column := line+1, indentation(lines[line])
	for i := end; i < len(lines); i++ {
		switch rest := strings.TrimSpace(lines[i]); {
		case rest == "" || rest[0] == '#':
		case indentation(lines[i]) > column || strings.HasPrefix(rest, "- ") || rest[0] == ']':
			end = i + 1
		default:
			return end
		}
	}
	return end
}
