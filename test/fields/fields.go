// Package fields reads and sets the fields of a struct by path, for tests that must cover all of them.
// A path such as "Containers.Resources.CPU" follows pointers and the first element of each slice.
package fields

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Each runs check as a subtest for each path of a table, and fails for each field of T that the table
// lacks. The table lists a struct either as a whole or by all of its fields.
func Each[T, Class any](t *testing.T, table map[string]Class, check func(t *testing.T, path string, class Class)) {
	t.Helper()
	listed := slices.Sorted(maps.Keys(table))
	all := paths(reflect.TypeFor[T](), "", listed)
	for _, path := range listed {
		if !slices.Contains(all, path) {
			t.Errorf("%v has no field %s", reflect.TypeFor[T](), path)
		}
	}
	for _, path := range all {
		if class, ok := table[path]; ok {
			t.Run(path, func(t *testing.T) { check(t, path, class) })
		} else {
			t.Errorf("%v.%s is not classified: add it to this test's table (see CONTRIBUTING.md)", reflect.TypeFor[T](), path)
		}
	}
}

func paths(t reflect.Type, prefix string, listed []string) (all []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	for _, f := range reflect.VisibleFields(t) {
		switch path := prefix + f.Name; {
		case f.Anonymous: // its fields follow
		case slices.ContainsFunc(listed, func(p string) bool { return strings.HasPrefix(p, path+".") }):
			all = append(all, paths(f.Type, path+".", listed)...)
		default:
			all = append(all, path)
		}
	}
	return all
}

// At returns a field of *root, and allocates what encloses it.
func At(root any, path string) reflect.Value {
	v := reflect.ValueOf(root)
	for name := range strings.SplitSeq(path, ".") {
		for v.Kind() != reflect.Struct {
			v = element(v)
		}
		v = v.FieldByName(name)
	}
	return v
}

// element returns the target of a pointer or the first element of a slice, allocating it if necessary.
func element(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Slice {
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		return v.Index(0)
	}
	if v.IsNil() {
		v.Set(reflect.New(v.Type().Elem()))
	}
	return v.Elem()
}

// Set replaces a field of *root with sample n, and returns the new value. In all that the field exports,
// numbers and strings become n, and booleans whether n is odd. Maps have the same key in all samples.
func Set(root any, path string, n int) any {
	v := At(root, path)
	v.SetZero()
	fill(v, n)
	return v.Interface()
}

func fill(v reflect.Value, n int) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(n%2 == 1)
	case reflect.String, reflect.Interface:
		v.Set(reflect.ValueOf(strconv.Itoa(n)).Convert(v.Type()))
	case reflect.Pointer, reflect.Slice:
		fill(element(v), n)
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, 1)
		fill(value, n)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		if at, ok := v.Addr().Interface().(*time.Time); ok {
			*at = time.Unix(int64(n), 0)
		}
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fill(v.Field(i), n)
			}
		}
	default:
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	}
}
