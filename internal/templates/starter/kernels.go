package starter

import (
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// kernels are the optional languages of the code interpreter, whose server finds them by their files.
var kernels = map[string]struct {
	packages []string
	wheels   []Wheel
}{
	"r": {packages: []string{"r-cran-irkernel", "r-recommended"}},
	"java": {
		packages: []string{"default-jdk-headless", "libfontconfig1", "libharfbuzz0b"}, // the libraries draw text in images
		// Debian has no kernel for Java.
		wheels: []Wheel{{Project: "jjava", Version: "1.0a8", sha256: "b86ddf2eee6037a33a0adc2ac2f318a94638f42eefaeeeb13db381587e5f2a69"}},
	},
}

// Languages returns the names that [Starter.With] accepts.
func Languages() []string { return slices.Sorted(maps.Keys(kernels)) }

// With returns the starter with the packages of more languages, and the wheels that its build context needs too.
func (s Starter) With(languages []string) (_ Starter, wheels []Wheel, _ error) {
	if len(languages) > 0 && s.Name != template.StarterInterpreter {
		return s, nil, fault.New(fault.InvalidInput, "--with applies only to %s, not to %s", template.StarterInterpreter, s.Name)
	}
	chosen := map[string]bool{}
	for _, name := range languages {
		chosen[strings.ToLower(strings.TrimSpace(name))] = true
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) { // any order gives the same build
		kernel, ok := kernels[name]
		if !ok {
			return s, nil, fault.New(fault.InvalidInput, "--with %.100q: choose from %s; Python, bash, JavaScript and TypeScript are always included",
				name, strings.Join(Languages(), " and "))
		}
		s.packages, wheels = slices.Concat(s.packages, kernel.packages), append(wheels, kernel.wheels...)
	}
	return s, wheels, nil
}
