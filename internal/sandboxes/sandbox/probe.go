package sandbox

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Probe is a readiness check of a sandbox's application. It repeats until it reaches the success or failure
// threshold.
type Probe struct {
	HTTP    *HTTPProbe `json:"http,omitempty"`
	TCPPort int        `json:"tcp_port,omitempty"`
	Exec    []string   `json:"exec,omitempty"`

	InitialDelay   time.Duration `json:"initial_delay_ns,omitempty"`
	Timeout        time.Duration `json:"timeout_ns"` // for all attempts, after the initial delay
	Period         time.Duration `json:"period_ns"`
	AttemptTimeout time.Duration `json:"try_timeout_ns"`
	Successes      int           `json:"successes"` // consecutive
	Failures       int           `json:"failures"`  // consecutive
}

// HTTPProbe sends a GET request. Statuses 200 to 399 count as success.
type HTTPProbe struct {
	Port    int      `json:"port"`
	Path    string   `json:"path"`
	Host    string   `json:"host,omitempty"` // Host header only; the request always goes to the sandbox
	Headers []Header `json:"headers,omitempty"`
}

// Header is one header of a request.
type Header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// MaxProbeTime limits the total duration of a probe.
const MaxProbeTime = 5 * time.Minute

// Limits and defaults of a probe.
const (
	minProbePeriod = 50 * time.Millisecond
	maxProbeCount  = 10_000
	maxProbeArgs   = 64
	maxProbeText   = 4096
	maxHeaders     = 16
	maxProbePath   = 1024

	defaultProbeTimeout   = 30 * time.Second
	defaultProbePeriod    = 500 * time.Millisecond
	defaultAttemptTimeout = 5 * time.Second
)

// Defaults fills in unset fields. The default failure threshold is the number of periods in the timeout.
func (p *Probe) Defaults() {
	set := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	set(&p.Timeout, defaultProbeTimeout)
	set(&p.Period, min(defaultProbePeriod, p.Timeout))
	set(&p.AttemptTimeout, min(defaultAttemptTimeout, p.Timeout))
	p.Successes = cmp.Or(p.Successes, 1)
	if p.Failures == 0 && p.Period > 0 {
		p.Failures = int(min(maxProbeCount, (p.Timeout+p.Period-1)/p.Period))
	}
	if p.HTTP != nil && p.HTTP.Path == "" {
		p.HTTP.Path = "/"
	}
}

// Check validates p.
func (p *Probe) Check() error {
	kinds := 0
	for _, has := range []bool{p.HTTP != nil, p.TCPPort != 0, len(p.Exec) > 0} {
		if has {
			kinds++
		}
	}
	if kinds != 1 {
		return probeError("exactly one of http_get, tcp_socket and exec must be set, got %d", kinds)
	}
	switch {
	case p.InitialDelay < 0 || p.Timeout <= 0 || p.InitialDelay > MaxProbeTime ||
		p.Timeout > MaxProbeTime || p.InitialDelay+p.Timeout > MaxProbeTime:
		return probeError("initial_delay_ms and timeout_ms must be positive and add up to at most %d", MaxProbeTime.Milliseconds())
	case p.Period < minProbePeriod || p.Period > MaxProbeTime:
		return probeError("period_ms must be %d to %d", minProbePeriod.Milliseconds(), MaxProbeTime.Milliseconds())
	case p.AttemptTimeout < minProbePeriod || p.AttemptTimeout > MaxProbeTime:
		return probeError("probe_timeout_ms must be %d to %d", minProbePeriod.Milliseconds(), MaxProbeTime.Milliseconds())
	case p.Successes < 1 || p.Successes > maxProbeCount || p.Failures < 1 || p.Failures > maxProbeCount:
		return probeError("success_threshold and failure_threshold must be 1 to %d", maxProbeCount)
	}
	switch {
	case p.HTTP != nil:
		return p.HTTP.check()
	case p.TCPPort != 0:
		return checkPort(p.TCPPort)
	}
	total := 0
	for _, w := range p.Exec {
		total += len(w)
		if strings.ContainsRune(w, 0) {
			return probeError("a command argument contains a NUL byte")
		}
	}
	if p.Exec[0] == "" || len(p.Exec) > maxProbeArgs || total > maxProbeText {
		return probeError("the command must have 1 to %d arguments of at most %d bytes in total", maxProbeArgs, maxProbeText)
	}
	return nil
}

func (h *HTTPProbe) check() error {
	if err := checkPort(h.Port); err != nil {
		return err
	}
	printable := func(s string) bool {
		return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f })
	}
	_, err := url.ParseRequestURI(h.Path)
	if err != nil || !strings.HasPrefix(h.Path, "/") || len(h.Path) > maxProbePath || !printable(h.Path) || strings.Contains(h.Path, "#") {
		return probeError("path %.100q: must start with / and have at most %d printable ASCII characters", h.Path, maxProbePath)
	}
	if len(h.Host) > 255 || !printable(h.Host) || strings.ContainsAny(h.Host, "/\\@?#") {
		return probeError("host %.100q is not a valid Host header", h.Host)
	}
	if len(h.Headers) > maxHeaders {
		return probeError("too many headers: %d, the limit is %d", len(h.Headers), maxHeaders)
	}
	for _, e := range h.Headers {
		switch {
		case e.Name == "" || len(e.Name) > 128 || strings.ContainsFunc(e.Name, func(r rune) bool { return !isTokenRune(r) }):
			return probeError("invalid header name %.100q", e.Name)
		case len(e.Value) > maxProbeText || strings.ContainsFunc(e.Value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }):
			return probeError("the value of header %s is too long or contains a control character", e.Name)
		case reservedHeaders[strings.ToLower(e.Name)]:
			return probeError("header %s is reserved and cannot be set", e.Name)
		}
	}
	return nil
}

// reservedHeaders control the transport, so a probe cannot set them.
var reservedHeaders = map[string]bool{
	"host": true, "connection": true, "content-length": true, "transfer-encoding": true,
	"upgrade": true, "te": true, "trailer": true, "keep-alive": true, "proxy-connection": true,
}

// isTokenRune reports whether r is valid in a header name.
func isTokenRune(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("!#$%&'*+-.^_`|~", r)
}

func checkPort(port int) error {
	if port < 1 || port > 65535 {
		return probeError("port %d: must be 1 to 65535", port)
	}
	return nil
}

func probeError(format string, args ...any) error {
	return fault.New(fault.InvalidInput, "probe: %s", fmt.Sprintf(format, args...))
}

// Milliseconds converts n to a duration. To avoid overflow, it maps extreme values to a duration that Check
// rejects.
func Milliseconds(n int64) time.Duration {
	if limit := 2 * MaxProbeTime.Milliseconds(); n > limit || n < -limit {
		return 2 * MaxProbeTime
	}
	return time.Duration(n) * time.Millisecond
}

// Limit returns the maximum total duration of p.
func (p *Probe) Limit() time.Duration {
	if p == nil {
		return 0
	}
	return p.InitialDelay + p.Timeout
}

// String describes the check.
func (p *Probe) String() string {
	switch {
	case p.HTTP != nil:
		return fmt.Sprintf("http GET :%d%s", p.HTTP.Port, p.HTTP.Path)
	case p.TCPPort != 0:
		return fmt.Sprintf("tcp :%d", p.TCPPort)
	}
	return "exec " + fault.Clip(strings.Join(p.Exec, " "), 200)
}
