package openapi

import (
	"fmt"
	"slices"

	"github.com/goccy/go-yaml"
)

// Example is a successful call of an operation.
type Example struct {
	Operation  string            `yaml:"operation"`  // METHOD PATH
	Parameters map[string]string `yaml:"parameters"` // of the path and the query
	Request    any               `yaml:"request"`    // a string if the body is not JSON
	Status     int               `yaml:"status"`
	Response   any               `yaml:"response"`
}

func (e Example) isOf(o Operation) bool { return e.Operation == o.Method+" "+o.Path }

// example returns the example of o, or the zero value.
func (d Document) example(o Operation) Example {
	for _, e := range d.Examples {
		if e.isOf(o) {
			return e
		}
	}
	return Example{}
}

func (d Document) checkExamples() error {
	seen := map[string]bool{}
	for _, e := range d.Examples {
		i := slices.IndexFunc(d.Operations, e.isOf)
		if i < 0 || seen[e.Operation] || !slices.Contains(d.Operations[i].statuses(), e.Status) {
			return fmt.Errorf("the example of %s with status %d is repeated, or matches no operation", e.Operation, e.Status)
		}
		seen[e.Operation] = true
	}
	return nil
}

func withExample(object yaml.MapSlice, example any) yaml.MapSlice {
	if example == nil || example == "" {
		return object
	}
	return append(object, yaml.MapItem{Key: "example", Value: example})
}
