package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/input"
)

// TimeForms describes the values of a TimeFlag, for its usage.
const TimeForms = "a duration before now, such as 10m or 2d, a UTC date, or an RFC 3339 time"

// TimeFlag is a moment in time. It is zero unless it was given.
type TimeFlag struct{ time.Time }

func (f *TimeFlag) Type() string { return "time" }

func (f *TimeFlag) String() string {
	if f.IsZero() {
		return ""
	}
	return f.UTC().Format(time.RFC3339Nano)
}

func (f *TimeFlag) Set(s string) (err error) {
	f.Time, err = ParseTime(s, time.Now())
	return err
}

// ParseTime reads one of the TimeForms. An empty text is the zero time.
func ParseTime(text string, now time.Time) (time.Time, error) {
	if text = strings.TrimSpace(text); text == "" {
		return time.Time{}, nil
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339Nano} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	if ago, err := input.Duration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	return time.Time{}, errors.New("must be a duration (24h), a date (2026-03-01) or an RFC 3339 time (2026-03-01T15:04:05Z)")
}
