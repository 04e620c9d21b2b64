package netpolicy

import (
	"net/textproto"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/tenant"
)

const (
	maxInjectRules  = 200
	maxInjectLimits = 16 // methods, and paths, of one rule
)

var (
	injectHeader = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]{1,64}$")
	injectQuery  = lazyregexp.New(`^\?[][A-Za-z0-9$._~-]{1,63}$`)
	furtherField = lazyregexp.New(`[&:][\w-]+=[^=]`)
	injectMethod = lazyregexp.New(`^[A-Za-z][A-Za-z-]{0,23}$`)
	injectPath   = lazyregexp.New(`^/[A-Za-z0-9/._~!$&'()+,=:@-]{0,255}\*?$`)

	// framingHeaders decide where a request goes or ends.
	framingHeaders = []string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Upgrade", "Te", "Trailer", "Keep-Alive", "Proxy-Connection"}
)

// ParseInject reads a rule in the form [METHOD,... ]DOMAIN[/PATH]:HEADER=VALUE, with ?NAME or
// :?NAME in place of :HEADER for a query parameter.
// Errors about rules never quote a value, which may be a key.
func ParseInject(s string) (r client.InjectRule, _ error) {
	target, value, ok := strings.Cut(s, "=")
	if before, name, ok := strings.Cut(target, "?"); ok {
		target = strings.TrimSuffix(before, ":") + ":?" + name
	}
	colon := strings.LastIndexByte(target, ':')
	if !ok || colon < 0 || strings.Contains(target, "://") || strings.Contains(target, ": ") {
		return r, fault.New(fault.InvalidInput, "an injection rule has the form '[METHOD,... ]DOMAIN[/PATH]:HEADER=VALUE', as in 'api.github.com:Authorization=Bearer ${secrets.github}', or 'DOMAIN[/PATH]?PARAMETER=VALUE'")
	}
	r.Domain, r.Header, r.Value = target[:colon], target[colon+1:], value
	if methods, rest, ok := strings.Cut(r.Domain, " "); ok {
		r.Methods, r.Domain = strings.Split(methods, ","), rest
	}
	if domain, path, ok := strings.Cut(r.Domain, "/"); ok {
		r.Domain, r.Paths = domain, []string{"/" + path}
	}
	if Rule(r).Parameter() != "" && furtherField.MatchString(value) {
		return client.InjectRule{}, fault.New(fault.InvalidInput, "an injection rule sets one query parameter, and cannot match a query: give a rule for each parameter or header")
	}
	return normalizeInject(encodeBasic(r))
}

// encodeBasic spells out the encoding of "Basic USER:PASSWORD"; base64 has no colon. Hosts do not apply
// it, because it would change the key of a rule that an earlier release stored.
func encodeBasic(r client.InjectRule) client.InjectRule {
	scheme, credentials, _ := strings.Cut(strings.TrimLeft(r.Value, " "), " ")
	if strings.HasSuffix(strings.ToLower(r.Header), "authorization") && strings.EqualFold(scheme, "Basic") &&
		strings.Contains(credentials, ":") && !strings.Contains(credentials, encodeStart) {
		r.Value = scheme + " " + encodeStart + strings.Trim(credentials, " ") + encodeEnd
	}
	return r
}

// FormatInject returns a rule for display, in the form that ParseInject reads if it has at most one path.
func FormatInject(r client.InjectRule) string {
	return strings.TrimPrefix(strings.Join(r.Methods, ",")+" ", " ") + r.Domain + strings.Join(r.Paths, " or ") + ":" + r.Header + "=" + r.Value
}

func normalizeInjects(rules []client.InjectRule) (all []client.InjectRule, _ error) {
	if len(rules) > maxInjectRules {
		return nil, fault.New(fault.InvalidInput, "%d injection rules; the limit is %d", len(rules), maxInjectRules)
	}
	for _, r := range rules {
		r, err := normalizeInject(r)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

func normalizeInject(r client.InjectRule) (client.InjectRule, error) {
	domain, ok := ParseDomain(r.Domain)
	if !ok { // a mistyped flag can put its value here
		return client.InjectRule{}, fault.New(fault.InvalidInput, "an injection rule needs a domain such as example.com or *.example.com, without a port")
	}
	parts, problem := parseValue(r.Value)
	header, ok := ParseHeader(r.Header)
	out := client.InjectRule{Domain: string(domain), Header: header, Value: JoinValue(parts), Paths: r.Paths}
	switch {
	case !ok && strings.HasPrefix(r.Header, "?"):
		problem = "a query parameter's name has 1 to 63 letters, digits and characters of -._~$[]"
	case !ok:
		problem = "the header's name must be an HTTP token of at most 64 characters"
	case slices.Contains(framingHeaders, out.Header):
		problem = "the header " + out.Header + " cannot be set"
	case len(r.Methods) > maxInjectLimits || len(r.Paths) > maxInjectLimits:
		problem = "at most 16 methods and 16 paths"
	case slices.ContainsFunc(r.Methods, badInjectMethod):
		problem = "a method must be a name such as GET, other than TRACE and CONNECT"
	case slices.ContainsFunc(r.Paths, badInjectPath):
		problem = "a path starts with / and may end with *; it has at most 256 characters, and no query, escape, semicolon, empty segment or dot segment"
	}
	if problem != "" {
		return client.InjectRule{}, fault.New(fault.InvalidInput, "injection rule for %s: %s", domain, problem)
	}
	for _, m := range r.Methods {
		out.Methods = append(out.Methods, strings.ToUpper(m))
	}
	return out, nil
}

// ParseHeader returns the canonical form of a header's name, or of ?NAME for a query parameter.
func ParseHeader(s string) (name string, ok bool) {
	if injectQuery.MatchString(s) {
		return s, true
	}
	return textproto.CanonicalMIMEHeaderKey(s), injectHeader.MatchString(s)
}

// badInjectMethod also rejects TRACE, whose response repeats the request's headers.
func badInjectMethod(m string) bool {
	return !injectMethod.MatchString(m) || strings.EqualFold(m, "TRACE") || strings.EqualFold(m, "CONNECT")
}

func badInjectPath(p string) bool {
	return !injectPath.MatchString(p) || strings.Contains(p, "//") || strings.Contains(p+"/", "/./") || strings.Contains(p+"/", "/../")
}

// Injections returns the injection rules of a policy, which may be nil.
func Injections(c *client.NetworkConfig) []client.InjectRule {
	if c == nil {
		return nil
	}
	return c.Inject
}

// WithoutInjections returns a policy, which may be nil, without its injection rules.
func WithoutInjections(c *client.NetworkConfig) *client.NetworkConfig {
	if len(Injections(c)) == 0 {
		return c
	}
	rest := *c
	rest.Inject = nil
	return &rest
}

// CheckSecrets rejects normalized rules that use a missing secret, or would send one outside its
// domains and headers. existing has the secrets by name.
func CheckSecrets(rules []client.InjectRule, existing map[string]tenant.Secret) error {
	for _, r := range rules {
		covers := func(d string) bool { return Domain(r.Domain).In([]Domain{Domain(d)}) }
		for _, name := range SecretNames(r) {
			switch s, exists := existing[name]; {
			case !exists:
				return fault.New(fault.SecretNotFound, "the injection rule for %s uses secret %s, which does not exist", r.Domain, name)
			case len(s.Domains) > 0 && !slices.ContainsFunc(s.Domains, covers):
				return fault.New(fault.SecretBound, "secret %s cannot be sent to %s: it is bound to %.300s", name, r.Domain, strings.Join(s.Domains, ", "))
			case len(s.Headers) > 0 && !slices.Contains(s.Headers, r.Header) && Rule(r).Parameter() != "":
				return &fault.Error{
					Code: fault.SecretBound, Message: "secret " + name + " is not bound to the query parameter " + Rule(r).Parameter(),
					Remedy: "set its value again with --domain and --header '" + r.Header + "'",
				}
			case len(s.Headers) > 0 && !slices.Contains(s.Headers, r.Header):
				return fault.New(fault.SecretBound, "secret %s cannot be sent in the header %s: it is bound to %.300s", name, r.Header, strings.Join(s.Headers, ", "))
			}
		}
	}
	return nil
}
