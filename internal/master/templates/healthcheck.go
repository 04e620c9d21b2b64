package templates

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// healthCheckOf reads an image's Healthcheck object, and fills in Docker's defaults. It returns nil if Docker would run no check.
func healthCheckOf(text string) *client.HealthCheck {
	var h struct {
		Test                                          []string
		Interval, Timeout, StartPeriod, StartInterval time.Duration
		Retries                                       int
	}
	if json.Unmarshal([]byte(text), &h) != nil || len(h.Test) < 2 || h.Test[0] != "CMD" && h.Test[0] != "CMD-SHELL" {
		return nil
	}
	ms := func(d, byDefault time.Duration) int64 { return cmp.Or(max(d, 0), byDefault).Milliseconds() }
	check := &client.HealthCheck{
		Command: h.Test[1:], IntervalMS: ms(h.Interval, 30*time.Second), TimeoutMS: ms(h.Timeout, 30*time.Second),
		StartPeriodMS: ms(h.StartPeriod, 0), StartIntervalMS: ms(h.StartInterval, 5*time.Second), Retries: cmp.Or(max(h.Retries, 0), 3),
	}
	if h.Test[0] == "CMD-SHELL" {
		check.Command = slices.Concat([]string{"/bin/sh", "-c"}, check.Command)
	}
	return check
}
