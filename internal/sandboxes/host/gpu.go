package host

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// GPU describes the cards that a host offers, which are all of one model. It is zero for a host without any.
type GPU struct {
	Model  string `json:"model"`  // the name that nvidia-smi prints, such as "NVIDIA H100 80GB HBM3"
	Driver string `json:"driver"` // the version of NVIDIA's driver
}

// String names the model and the driver, or is empty for the zero GPU. Saved memory stores this text, and is
// restored only where it is the same.
func (g GPU) String() string {
	if g == (GPU{}) {
		return ""
	}
	return g.Model + " with driver " + g.Driver
}

// IsOneOf reports whether the model has one of the types, or whether no type is given. A model has a type if its name
// has all words of that type, so "NVIDIA A100-SXM4-80GB" is an "A100" and an "a100-80gb", but no "A10".
func (g GPU) IsOneOf(types []string) bool {
	model := wordsOf(g.Model)
	return len(types) == 0 || slices.ContainsFunc(types, func(t string) bool {
		return !slices.ContainsFunc(wordsOf(t), func(word string) bool { return !slices.Contains(model, word) })
	})
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToUpper(name), func(r rune) bool { return r > 'Z' || !alnum(byte(r)) })
}

// The limits of a request for cards.
const (
	MaxGPUs     = 64
	maxGPUTypes = 16
)

var (
	gpuType = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9 ._-]{0,63}$`)
	migType = lazyregexp.New(`(?i)\bmig\b|\b\d+g\.\d+gb\b`)
	amdType = lazyregexp.New(`(?i)\b(amd|radeon|instinct|mi\d+[a-z]?)\b`)
)

// CheckGPUs validates a request for a number of cards of some types.
func CheckGPUs(count int64, types []string) error {
	switch {
	case count < 0 || count > MaxGPUs:
		return fault.New(fault.InvalidInput, "%d GPUs: the count must be 0 to %d", count, MaxGPUs)
	case count == 0 && len(types) > 0:
		return fault.New(fault.InvalidInput, "GPU types need a count of at least 1")
	case len(types) > maxGPUTypes:
		return fault.New(fault.InvalidInput, "%d GPU types: the limit is %d", len(types), maxGPUTypes)
	}
	for _, t := range types {
		switch {
		case !gpuType.MatchString(t):
			return fault.New(fault.InvalidInput, "GPU type %.64q: must be the name of a model, such as H100 or A100-80GB", t)
		case migType.MatchString(t):
			return RefuseGPU("GPU type "+t+" is a MIG partition, and Paddock assigns only whole cards",
				"ask for a whole card, and let sandboxes take turns on it with an idle pause")
		case amdType.MatchString(t):
			return RefuseGPU("GPU type "+t+" is AMD's, and Paddock supports only NVIDIA's cards", "ask for an NVIDIA card")
		}
	}
	return nil
}

// RefuseGPU returns fault.Unsupported for a use of cards that Paddock lacks.
func RefuseGPU(message, remedy string) error {
	return &fault.Error{Code: fault.Unsupported, Message: message, Remedy: remedy}
}
