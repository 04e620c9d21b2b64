package httpapi

import (
	"math/bits"
	"reflect"
)

// Footprint is an upper estimate of the memory that a value refers to.
type Footprint struct {
	Heap int // bytes as Go values
	Text int // bytes of its strings as JSON
}

// FootprintOf measures plain data, which has no cycles. What it shares counts each time.
func FootprintOf(values ...any) (f Footprint) {
	for _, v := range values {
		f.add(reflect.ValueOf(v))
	}
	return f
}

func (f *Footprint) add(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		f.addString(v.String())
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			f.allocate(int(v.Elem().Type().Size()))
			f.add(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			f.add(v.Field(i))
		}
	case reflect.Slice:
		f.allocate(v.Cap() * int(v.Type().Elem().Size()))
		if v.Type().Elem().Kind() != reflect.Uint8 {
			// A field that the JSON repeats can leave elements beyond the length.
			for i, all := 0, v.Slice(0, v.Cap()); i < all.Len(); i++ {
				f.add(all.Index(i))
			}
		}
	case reflect.Map:
		if !v.IsNil() {
			f.addMap(v)
		}
	}
}

func (f *Footprint) addMap(v reflect.Value) {
	// The slots are a power of two, and are split or doubled before 7/8 are used.
	slots := max(8, 1<<bits.Len(uint(v.Len()*5/4)))
	f.allocate(48 + slots*int(v.Type().Key().Size()+v.Type().Elem().Size()+1))
	if v.CanInterface() {
		if m, ok := v.Interface().(map[string]string); ok { // reflection would allocate for each entry
			for key, value := range m {
				f.addString(key)
				f.addString(value)
			}
			return
		}
	}
	for key, value := range v.Seq2() {
		f.add(key)
		f.add(value)
	}
}

func (f *Footprint) addString(s string) {
	if s == "" {
		return
	}
	f.allocate(len(s))
	f.Text += len(s) + len(`"",`)
	for _, c := range s {
		switch {
		case c == '"', c == '\\', c == '\n':
			f.Text++
		case c < ' ', c == '<', c == '>', c == '&', c == '\u2028', c == '\u2029':
			f.Text += len(`u0000`)
		}
	}
}

// allocate counts n bytes, with the allocator's rounding to size classes and pages.
func (f *Footprint) allocate(n int) { f.Heap += (n + min(n/4, 8<<10) + 7) &^ 7 }
