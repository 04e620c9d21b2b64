package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

const (
	pageDefault = 100
	pageMost    = 1000
)

// endOfTime is later than any row.
var endOfTime = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// Cursor is where a page ended. Pending: among the templates that only a job
// tells of, which come last.
type Cursor struct {
	templatedb.Place
	Pending bool `json:",omitempty"`
}

func (c Cursor) String() string {
	b, err := json.Marshal(c)
	if err != nil {
		panic(err) // a time and two plain values
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParsePage reads what page of a list a request asks for.
func ParsePage(r *http.Request) (limit int, after Cursor, err error) {
	if limit, err = ParseLimit(r); err != nil {
		return 0, after, err
	}
	if given := r.URL.Query().Get("cursor"); given != "" {
		b, err := base64.RawURLEncoding.DecodeString(given)
		if err == nil {
			err = json.Unmarshal(b, &after)
		}
		if err != nil || after.ID == "" || after.At.IsZero() {
			return 0, after, fault.New(fault.InvalidInput, "cursor: it is none that this list gave")
		}
	}
	return limit, after, nil
}

// ParseLimit returns the page size that a request asks for.
func ParseLimit(r *http.Request) (limit int, err error) {
	given := r.URL.Query().Get("limit")
	if given == "" {
		return pageDefault, nil
	}
	if limit, err = strconv.Atoi(given); err != nil || limit < 1 || limit > pageMost {
		return 0, fault.New(fault.InvalidInput, "limit %.20q: must be 1 to %d", given, pageMost)
	}
	return limit, nil
}

// OrFirst is the cursor, or that of the beginning of what only jobs tell of when
// nothing of it was shown yet.
func (c Cursor) OrFirst() string {
	if c.ID == "" {
		c.At, c.ID = endOfTime, "~"
	}
	return c.String()
}
