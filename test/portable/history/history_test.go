package history

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestCheck(t *testing.T) {
	for text, want := range map[string]error{
		"read 0, wrote 1, read 1, attempted 2, read 1, read 2":  nil,
		"wrote 1, exposed, lost":                                nil,
		"wrote 1, durable, exposed, read 1":                     nil,
		"wrote 1, durable, wrote 2, exposed, consented, read 1": nil,
		"wrote 1, durable, wrote 2, exposed, consented, read 2": nil,
		"routed 1 a, routed 3 b, ran 1 a, ran 3 b":              nil,

		"wrote 1, durable, wrote 2, exposed, read 1":                             ErrStaleRead,
		"attempted 1, read 1, read 0":                                            ErrStaleRead,
		"wrote 1, durable, exposed, consented, read 1, wrote 2, exposed, read 1": ErrStaleRead,
		"wrote 1, read 7": ErrForeignRead,
		"wrote 1, durable, wrote 2, exposed, consented, read 1, read 2": ErrForeignRead,
		"wrote 1, durable, wrote 2, exposed, lost":                      ErrDurableLost,
		"wrote 1, wrote 2, durable, exposed, consented, read 1":         ErrDurableLost,
		"wrote 1, exposed, read 1, lost":                                ErrNoCause,
		"wrote 1, durable, wrote 2, consented":                          ErrNoCause,
		"ran 2 a, ran 2 b":                                              ErrTwoHolders,
		"routed 2 a, ran 2 b":                                           ErrTwoHolders,
		"routed 1 a, routed 3 b, routed 1 a":                            ErrTwoHolders,
	} {
		events := []Event{{Object: "other", Kind: Wrote, Value: 7}, {Object: "other", Kind: Exposed}}
		for step := range strings.SplitSeq(text, ", ") {
			e := Event{Object: "x"}
			_, _ = fmt.Sscan(step, &e.Kind, &e.Value, &e.Host) // the last two are optional
			events = append(events, e)
		}
		if err := Check(events); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", text, err, want)
		}
	}
}

func TestRestoreExcusesOnlyWhatALostHostHad(t *testing.T) {
	before := []Event{{Kind: Wrote, Value: 1}, {Kind: Durable}, {Kind: Routed, Value: 3, Host: "a"}, {Kind: Wrote, Value: 2}}
	for _, c := range []struct {
		after []Event
		want  error
	}{
		{[]Event{{Kind: Exposed}, {Kind: Restored}, {Kind: Routed, Value: 3, Host: "b"}, {Kind: Read, Value: 1}}, nil},
		{[]Event{{Kind: Exposed}, {Kind: Restored}, {Kind: Read}}, ErrDurableLost},
		{[]Event{{Kind: Restored}, {Kind: Read, Value: 1}}, ErrStaleRead},
		{[]Event{{Kind: Restored}, {Kind: Routed, Value: 3, Host: "b"}}, ErrTwoHolders},
	} {
		if err := Check(append(before[:len(before):len(before)], c.after...)); !errors.Is(err, c.want) {
			t.Errorf("%v: got %v, want %v", c.after, err, c.want)
		}
	}
}
