package sandbox

import (
	"cmp"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// quantityPattern is a number and its unit, with an optional space between them.
var quantityPattern = regexp.MustCompile(`^([0-9]+\.?[0-9]*|\.[0-9]+)[ \x{a0}]?([A-Za-z]*)$`)

// dockerUnit is a unit as Docker reads it, in lower case.
var dockerUnit = regexp.MustCompile(`^(?:([kmgtp])i?b?|b)$`)

var factors = map[string]int64{
	"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "P": 1e15, "E": 1e18,
	"Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40, "Pi": 1 << 50, "Ei": 1 << 60,
}

// Bytes parses a size. Kubernetes quantities take precedence: 512Mi and 2GiB are binary; 1.5G, 512MB and 1k
// are decimal. Every other spelling that Docker accepts (512m, 1g, 2gb) is binary, as in Docker. A bare
// number is in the given unit, for example "Gi". A malformed size, or one that overflows 63 bits, is an
// error.
func Bytes(s, unit string) (int64, error) {
	if m := quantityPattern.FindStringSubmatch(strings.TrimSpace(s)); m != nil {
		if factor, ok := factors[strings.TrimSuffix(cmp.Or(m[2], unit), "B")]; ok {
			return scale(s, m[1], factor)
		}
		if d := dockerUnit.FindStringSubmatch(strings.ToLower(m[2])); d != nil {
			return scale(s, m[1], max(1, factors[strings.ToUpper(d[1])+"i"]))
		}
	}
	return 0, fault.New(fault.InvalidInput,
		"size %.64q: use a number with Ki, Mi, Gi or Ti, such as 512Mi, or a Docker-style size, such as 512m or 2g", s)
}

// HasUnit reports whether a size is more than a bare number.
func HasUnit(s string) bool {
	m := quantityPattern.FindStringSubmatch(strings.TrimSpace(s))
	return m == nil || m[2] != ""
}

// MilliCPU reads an amount of CPU such as 2, .5 or 500m, in thousandths of a
// core.
func MilliCPU(s string) (int64, error) {
	if m := quantityPattern.FindStringSubmatch(strings.TrimSpace(s)); m != nil {
		switch strings.TrimSuffix(m[2], "B") {
		case "":
			return scale(s, m[1], 1000)
		case "m":
			return scale(s, m[1], 1)
		}
	}
	return 0, fault.New(fault.InvalidInput, "cpu %.64q: use cores or millicores, such as 2, 0.5 or 500m", s)
}

// FormatBytes formats a size in a binary unit, with at most two decimals.
func FormatBytes(n int64) string {
	units, i := []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}, 0
	for n>>(10*(i+1)) > 0 {
		i++
	}
	return strconv.FormatFloat(math.Round(float64(n)/float64(int64(1)<<(10*i))*100)/100, 'f', -1, 64) + " " + units[i]
}

// FormatCPU formats millicores as cores.
func FormatCPU(milli int64) string {
	return strconv.FormatFloat(float64(milli)/1000, 'f', -1, 64) + " CPU"
}

func scale(s, digits string, factor int64) (int64, error) {
	n, ok := new(big.Rat).SetString(digits)
	if !ok {
		return 0, fault.New(fault.InvalidInput, "quantity %q is not a number", s)
	}
	n.Mul(n, new(big.Rat).SetInt64(factor))
	v := new(big.Int).Quo(n.Num(), n.Denom())
	if !v.IsInt64() {
		return 0, fault.New(fault.InvalidInput, "quantity %q is too large", s)
	}
	return v.Int64(), nil
}
