package workspacedb

import (
	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// format is that of a row's body. Equal records must give equal bytes, which is how
// a unit finds what changed. Zero fields are left out: decoding is the largest
// cost of a call, and a field that a release adds changes no old row. Tag pointers
// omitzero: here omitempty would turn one to an empty struct into nil.
var format = json.JoinOptions(
	json.Deterministic(true),
	json.OmitZeroStructFields(true),
	jsontext.AllowInvalidUTF8(true),
	jsontext.AllowDuplicateNames(true), // we write none, and need not look for them
)

func encodeBody(record any) ([]byte, error) { return json.Marshal(record, format) }

func decodeBody(body []byte, record any) error { return json.Unmarshal(body, record, format) }
