package netpolicy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// cubeRule is an element of CubeSandbox's list of rules.
type cubeRule struct {
	Name  string
	Match struct {
		Scheme, SNI, Host, Path string
		Port                    int
		Method                  []string
	}
	Action struct {
		Allow  bool
		Audit  string
		Inject []struct{ Header, Secret, Format string }
	}
}

// fromCubeRules translates c.Rules; the lists of c must be normalized. CubeSandbox's rules also allow
// and deny requests, so only those that leave the policy's decisions unchanged have an equivalent.
func fromCubeRules(c *client.NetworkConfig) (rules []client.InjectRule, _ error) {
	if len(c.Rules) > maxInjectRules {
		return nil, fault.New(fault.InvalidInput, "%d rules; the limit is %d", len(c.Rules), maxInjectRules)
	}
	var earlier []Domain
	for i, raw := range c.Rules {
		r, known := decodeCubeRule(raw)
		m := r.Match
		domain, named := ParseDomain(cmp.Or(m.Host, m.SNI))
		var problem string
		switch {
		case !known:
			problem = "it has an unknown field, or one of the wrong type"
		case !r.Action.Allow:
			problem = "a rule cannot deny requests; use denyOut"
		case !named || m.Host != "" && m.SNI != "" && !strings.EqualFold(m.Host, m.SNI):
			problem = "host and sni must name one domain"
		case !strings.EqualFold(cmp.Or(m.Scheme, "https"), "https") || m.Port != 0 && m.Port != 443:
			problem = "scheme must be https, on port 443"
		case m.Path != "" || len(m.Method) > 0:
			problem = "requests with another method or path would not be denied; to limit only the header, use cube_network_config.inject"
		case overlaps(domain, earlier):
			problem = "its domain overlaps that of an earlier rule"
		case !AllowsDomain(c, domain):
			problem = "a rule allows no traffic; add " + string(domain) + " to allowOut"
		}
		if problem != "" {
			return nil, fault.New(fault.Unsupported, "cube_network_config.rules[%d]: %s", i, problem)
		}
		earlier = append(earlier, domain)
		for _, h := range r.Action.Inject {
			format := cmp.Or(h.Format, "${SECRET}")
			if h.Secret == "" || strings.Count(format, "${SECRET}") != 1 {
				return nil, fault.New(fault.InvalidInput, "cube_network_config.rules[%d]: inject needs a secret, and ${SECRET} once in its format", i)
			}
			rules = append(rules, client.InjectRule{Domain: string(domain), Header: h.Header, Value: strings.Replace(format, "${SECRET}", h.Secret, 1)})
		}
	}
	return rules, nil
}

// AllowedByCubeRules returns the domains that c.Rules allow over both HTTP and HTTPS, as entries of
// AllowOut do. Normalize still has to validate the rules.
func AllowedByCubeRules(c *client.NetworkConfig) (domains []string) {
	for _, raw := range c.Rules {
		r, known := decodeCubeRule(raw)
		if domain, named := ParseDomain(r.Match.Host); known && named && r.Action.Allow && r.Match.Scheme == "" && r.Match.SNI == "" && r.Match.Port == 0 {
			domains = append(domains, string(domain))
		}
	}
	return domains
}

func decodeCubeRule(raw any) (r cubeRule, ok bool) {
	text, err := json.Marshal(raw)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	ok = err == nil && d.Decode(&r) == nil
	return r, ok
}

func overlaps(d Domain, others []Domain) bool {
	return d.In(others) || slices.ContainsFunc(others, func(o Domain) bool { return o.In([]Domain{d}) })
}

// AllowsDomain reports whether a normalized policy allows HTTPS to all names that d stands for.
func AllowsDomain(c *client.NetworkConfig, d Domain) bool {
	p, err := FromProto(ToProto(WithoutInjections(c)))
	return err == nil && p != nil && (p.Lists(d, 443) || p.AllowsByDefault() && !overlaps(d, p.DenyNames))
}
