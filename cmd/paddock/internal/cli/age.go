package cli

import (
	"strconv"
	"time"
)

// CreatedColumn returns the heading and the cells of a list's creation times: ages on a terminal, and otherwise the
// timestamps that scripts rely on.
func (a *App) CreatedColumn() (heading string, cell func(timestamp string) string) {
	if IsTerminal(a.Stdout) {
		return "AGE", func(timestamp string) string { return Age(timestamp, time.Now()) }
	}
	return "CREATED_AT", func(timestamp string) string { return timestamp }
}

// Age returns the time since a timestamp in the largest unit of which two have passed.
func Age(timestamp string, now time.Time) string {
	at, err := time.Parse(time.RFC3339Nano, timestamp)
	if err != nil {
		return "-"
	}
	age, unit, symbol := max(0, now.Sub(at)), time.Second, "s" // this machine's clock may be behind
	switch {
	case age >= 48*time.Hour:
		unit, symbol = 24*time.Hour, "d"
	case age >= 2*time.Hour:
		unit, symbol = time.Hour, "h"
	case age >= 2*time.Minute:
		unit, symbol = time.Minute, "m"
	}
	return strconv.FormatInt(int64(age/unit), 10) + symbol
}
