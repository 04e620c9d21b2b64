package roleapi

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Protocol numbers what roles say to each other. A release raises it by one, and runs beside the previous number only.
const Protocol = 2

// headerProtocol carries the caller's Protocol.
const headerProtocol = "X-Paddock-Protocol"

// previousRelease speaks the previous Protocol.
const previousRelease = "0.6.0"

func prepare(r *http.Request) {
	Propagate(r)
	r.Header.Set(headerProtocol, strconv.Itoa(Protocol))
}

// CheckPeer returns fault.OlderVersionRunning unless a process can run beside this one. h has the headers of its
// request, if it made one, and name is as in "the cubelet of host worker-1".
func CheckPeer(h http.Header, name, version string) error {
	protocol, err := strconv.Atoi(h.Get(headerProtocol))
	unnumbered := strings.HasPrefix(version, "f21c685") || strings.HasPrefix(version, "0.0.0-") // 0.1.0 and 0.2.0
	if err != nil && !unnumbered && !IsEarlier(version, previousRelease) {
		protocol = Protocol - 1
	}
	if protocol >= Protocol-1 && protocol <= Protocol+1 {
		return nil
	}
	return &fault.Error{
		Code: fault.OlderVersionRunning, Message: name + " runs " + version + ", and only consecutive releases can run side by side",
		Remedy: `stop every process of the older release, and then start the newer one with the same data; see "Upgrade with a stop" in docs/upgrading.md`,
	}
}

// IsEarlier reports whether version a belongs to an earlier release than b. Builds between releases count
// as the release that they lead to. A version of another form is neither earlier nor later, and neither is
// v0.0.0, which `go install` gives to a commit without a tag.
func IsEarlier(a, b string) bool {
	x, y := releaseOf(a), releaseOf(b)
	return x != nil && y != nil && slices.Compare(x, y) < 0
}

func releaseOf(version string) []int {
	n := make([]int, 3)
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d.%d", &n[0], &n[1], &n[2]); err != nil || slices.Max(n) == 0 {
		return nil
	}
	return n
}
