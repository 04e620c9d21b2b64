package store

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
)

// bodyFormat holds the JSON options for row bodies. Encoding must be deterministic, because workspacedb detects
// changes by comparing bytes. Zero fields are omitted, because decoding dominates the cost of a call and
// adding a field must not change old rows. Tag pointer fields omitzero: with omitempty, a pointer to an
// empty struct would decode as nil.
var bodyFormat = json.JoinOptions(
	json.Deterministic(true),
	json.OmitZeroStructFields(true),
	jsontext.AllowInvalidUTF8(true),
	jsontext.AllowDuplicateNames(true), // skip the check; the encoder never writes duplicates
)

// EncodeBody returns the stored form of a record.
func EncodeBody(record any) ([]byte, error) { return json.Marshal(record, bodyFormat) }

// DecodeBody parses the result of EncodeBody into record.
func DecodeBody(body []byte, record any) error { return json.Unmarshal(body, record, bodyFormat) }
