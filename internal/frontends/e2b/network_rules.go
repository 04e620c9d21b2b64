package e2b

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// The starts of a secret's placeholder.
const e2bPlaceholder, nativePlaceholder = "${e2b.secrets.", "${secrets."

const maxRuleDomains = 200

type networkRule struct {
	Transform struct {
		Headers map[string]string `json:"headers"`
	} `json:"transform"`
}

// addRules translates network.rules, which is E2B's object or CubeSandbox's list, into a policy.
func addRules(policy *client.NetworkConfig, raw json.RawMessage) error {
	if raw = bytes.TrimSpace(raw); len(raw) == 0 || string(raw) == "null" {
		return nil
	}
	if raw[0] == '[' {
		_, err := decode.JSON(raw, &policy.Rules)
		return err
	}
	var byDomain map[string][]networkRule
	switch unknown, err := decode.JSON(raw, &byDomain); {
	case err != nil:
		return fault.Wrap(fault.InvalidInput, err, "network.rules")
	case len(unknown) > 0:
		return unsupported("the field " + fault.Clip(unknown[0], 512) + " of network.rules")
	case len(byDomain) > maxRuleDomains:
		return fault.New(fault.InvalidInput, "network.rules has %d domains; the limit is %d", len(byDomain), maxRuleDomains)
	}
	var with, without []netpolicy.Domain // headers
	for _, name := range slices.Sorted(maps.Keys(byDomain)) {
		domain, ok := netpolicy.ParseDomain(name)
		if !ok {
			return fault.New(fault.InvalidInput, "network.rules %.253q: must be a domain such as example.com or *.example.com", name)
		}
		rules, err := nativeRules(name, byDomain[name])
		if err != nil {
			return err
		}
		if policy.Inject = append(policy.Inject, rules...); len(rules) > 0 {
			with = append(with, domain)
		} else {
			without = append(without, domain)
		}
	}
	for _, d := range without {
		if d.In(with) { // E2B would send it no headers
			return unsupported("an entry of network.rules without headers (" + string(d) + ") below a wildcard that has some")
		}
	}
	return nil
}

func nativeRules(domain string, list []networkRule) (rules []client.InjectRule, _ error) {
	for _, r := range list {
		for _, header := range slices.Sorted(maps.Keys(r.Transform.Headers)) {
			value := r.Transform.Headers[header]
			if strings.Contains(value, "${e2b.identity.") {
				return nil, unsupported("an identity token in network.rules")
			}
			rules = append(rules, client.InjectRule{Domain: domain, Header: header, Value: strings.ReplaceAll(value, e2bPlaceholder, nativePlaceholder)})
		}
	}
	return rules, nil
}

// rulesOf returns network.rules for a sandbox's details. It omits rules with methods or paths, which
// would lose those limits if a client sent them back.
func rulesOf(policy *client.NetworkConfig) json.RawMessage {
	byDomain := map[string][1]networkRule{}
	for _, r := range policy.Inject {
		if len(r.Methods)+len(r.Paths) > 0 {
			continue
		}
		entry, ok := byDomain[r.Domain]
		if !ok {
			entry[0].Transform.Headers = map[string]string{}
			byDomain[r.Domain] = entry
		}
		entry[0].Transform.Headers[r.Header] = strings.ReplaceAll(r.Value, nativePlaceholder, e2bPlaceholder)
	}
	if len(byDomain) == 0 {
		return nil
	}
	raw, _ := json.Marshal(byDomain) // strings always encode
	return raw
}

// ruleError keeps the SDKs from reporting a rule's unknown secret as a missing sandbox or template.
func ruleError(err error) error {
	if errors.Is(err, fault.SecretNotFound) {
		return withStatus(http.StatusBadRequest, err)
	}
	return err
}
