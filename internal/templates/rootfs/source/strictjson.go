package source

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// parseObject parses a JSON object strictly. Parsers disagree about duplicate keys and about case, so a
// scanner and a runtime could see different images. It therefore rejects duplicate keys, and keys that
// differ from a known key only in case.
func parseObject(what string, raw []byte, known ...string) (map[string]json.RawMessage, error) {
	var members map[string]json.RawMessage
	dec := jsontext.NewDecoder(bytes.NewReader(raw), jsontext.AllowInvalidUTF8(true))
	switch err := jsonv2.UnmarshalDecode(dec, &members); {
	case errors.Is(err, jsontext.ErrDuplicateName):
		return nil, fault.New(fault.ManifestAmbiguous, "its %s has a duplicate key: %.300s", what, err)
	case err != nil || members == nil:
		return nil, fault.New(fault.ImageInvalid, "its %s is not a JSON object", what)
	}
	if _, err := dec.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, fault.New(fault.ManifestAmbiguous, "its %s has trailing data", what)
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		for _, k := range known {
			if name != k && strings.EqualFold(name, k) {
				return nil, fault.New(fault.ManifestAmbiguous, "its %s has key %.200q, which differs only in case from %q", what, name, k)
			}
		}
	}
	return members, nil
}

// decodeField decodes one field. A missing or null field yields the zero value.
func decodeField[T any](what string, members map[string]json.RawMessage, name string) (T, error) {
	var v T
	raw, ok := members[name]
	if !ok {
		return v, nil
	}
	if err := json.Unmarshal(raw, &v); err != nil {
		return v, fault.Wrap(fault.ImageInvalid, err, "its %s: %s", what, name)
	}
	return v, nil
}

// nestedObject parses a field that is an object. A missing or null field yields nil.
func nestedObject(what string, members map[string]json.RawMessage, name string, known ...string) (map[string]json.RawMessage, error) {
	raw, ok := members[name]
	if !ok || string(raw) == "null" {
		return nil, nil
	}
	return parseObject(what, raw, known...)
}
