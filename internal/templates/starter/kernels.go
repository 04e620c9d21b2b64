package starter

import (
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// addition is what one name of [Starter.With] adds.
type addition struct {
	packages []string
	wheels   []Wheel
}

// kernels are the optional languages of the code interpreter, whose server finds them by their files.
var kernels = map[string]addition{
	"r": {packages: []string{"r-cran-irkernel", "r-recommended"}},
	"java": {
		packages: []string{"default-jdk-headless", "libfontconfig1", "libharfbuzz0b"}, // the libraries draw text in images
		// Debian has no kernel for Java.
		wheels: []Wheel{{Project: "jjava", Version: "1.0a8", sha256: "b86ddf2eee6037a33a0adc2ac2f318a94638f42eefaeeeb13db381587e5f2a69"}},
	},
}

// Languages returns the languages that [Starter.With] accepts.
func Languages() []string { return slices.Sorted(maps.Keys(kernels)) }

// With returns the starter with the packages of more languages or of [WithBuild], and the wheels that its build context needs too.
func (s Starter) With(names []string) (_ Starter, wheels []Wheel, _ error) {
	chosen := map[string]bool{}
	for _, name := range names {
		chosen[strings.ToLower(strings.TrimSpace(name))] = true
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) { // any order gives the same build
		more, isLanguage := kernels[name]
		switch {
		case name == WithBuild:
			more = compilers
		case !isLanguage:
			return s, nil, fault.New(fault.InvalidInput, "--with %.100q: choose %s for compilers, or for %s choose from %s; Python, bash and JavaScript are always included",
				name, WithBuild, template.StarterInterpreter, strings.Join(Languages(), " and "))
		case s.Name != template.StarterInterpreter:
			return s, nil, fault.New(fault.InvalidInput, "--with %s applies only to %s, not to %s", name, template.StarterInterpreter, s.Name)
		}
		s.packages, wheels = slices.Concat(s.packages, more.packages), append(wheels, more.wheels...)
	}
	return s, wheels, nil
}
