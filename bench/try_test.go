package bench

import (
	"errors"
	"slices"
	"testing"
)

func TestTry(t *testing.T) {
	first, late, closing := errors.New("first"), errors.New("late"), errors.New("closing")
	var order []string
	err := Try("outer", func() {
		Cleanup(func() error { order = append(order, "outer cleanup"); return closing })
		inner := Try("inner", func() {
			Cleanup(func() error { order = append(order, "inner cleanup"); return nil })
			defer func() { order = append(order, "deferred"); Check(late) }()
			Must(0, first)
			order = append(order, "after the failure")
		})
		order = append(order, "continued")
		Check(inner)
	})
	if want := []string{"deferred", "inner cleanup", "continued", "outer cleanup"}; !slices.Equal(order, want) {
		t.Errorf("order %q, want %q", order, want)
	}
	if want := "outer: inner: first\nlate\nclosing"; err == nil || err.Error() != want {
		t.Errorf("error %q, want %q", err, want)
	}
	if err := Try("fine", func() { Check(nil) }); err != nil {
		t.Error(err)
	}
}
