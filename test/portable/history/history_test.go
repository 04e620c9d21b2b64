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
