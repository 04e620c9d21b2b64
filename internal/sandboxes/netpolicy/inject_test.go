package netpolicy

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/tenant"
)

var validInjects = map[string]client.InjectRule{
	"API.example.com.:authorization=Bearer ${secrets.GitHub}":  {Domain: "api.example.com", Header: "Authorization", Value: "Bearer ${secrets.github}"},
	"get,POST *.example.com/v1/*:X-Key=a=b:c, d$":              {Domain: "*.example.com", Header: "X-Key", Value: "a=b:c, d$", Methods: []string{"GET", "POST"}, Paths: []string{"/v1/*"}},
	"a.example/v1/*?apiKey=${secrets.a}":                       {Domain: "a.example", Header: "?apiKey", Value: "${secrets.a}", Paths: []string{"/v1/*"}},
	"a.example:?auth[key]=a:b==":                               {Domain: "a.example", Header: "?auth[key]", Value: "a:b=="},
	"a.example:authorization=basic  me@a.example:${secrets.A}": {Domain: "a.example", Header: "Authorization", Value: "basic ${base64(me@a.example:${secrets.a})}"},
	"a.example:Authorization=Basic ${secrets.a}":               {Domain: "a.example", Header: "Authorization", Value: "Basic ${secrets.a}"},
	"example.com/m:generate:K=${secrets.a}${secrets.b}":        {Domain: "example.com", Header: "K", Value: "${secrets.a}${secrets.b}", Paths: []string{"/m:generate"}},
}

var invalidInjects = []string{
	"", "hunter2", "a.example=hunter2", "a.example:K=", "a.example:=hunter2", "a.example:Authorization: Basic hunter2==", "a.example:K:hunter2:x=",
	"*:K=hunter2", "192.0.2.1:K=hunter2", "a.example:8443:K=hunter2", "https://a.example:K=hunter2",
	"a.example:host=hunter2", "a.example:TE=hunter2", "a.example:K=hunter2\r\nHost: b", "a.example:K=hunter2\x00", "a.example:K=hunter2\xff",
	"a.example:K=hunter2${secrets.}", "a.example:K=${secrets.hunter2", "a.example:K=${secret.hunter2}", "a.example:K=${secrets.${secrets.a}}",
	"a.example:K=" + strings.Repeat("hunter2", 300), "a.example:K=" + strings.Repeat("${secrets.a}", 18),
	"a.example?=hunter2", "a.example?a&b=hunter2", "a.example?a=1&b=hunter2", "a.example/a?b=1:K=hunter2", "a.example:K=${base64()}", "a.example:K=${base64(hunter2",
	"a.example:K=hunter2${base64(a)}", "a.example:K=${base64(${base64(hunter2)})}", "a.example:Authorization=Basic hunter2:${base64(a)}",
	"trace a.example:K=v", "GET, a.example:K=v", "a.example/a/../b:K=v", "a.example/a/..:K=v", "a.example//a:K=v", "a.example/*/a:K=v", "a.example/%2e:K=v", "a.example/a?b:K=v",
}

func TestParseInject(t *testing.T) {
	for text, want := range validInjects {
		if got, err := ParseInject(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", text, got, err)
		}
	}
	for _, text := range invalidInjects {
		if _, err := ParseInject(text); !errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.80q: got %v", text, err)
		}
	}
}

func FuzzParseInject(f *testing.F) {
	for text := range validInjects {
		f.Add(text)
	}
	for _, text := range invalidInjects {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseInject(text)
		if err != nil {
			return
		}
		if strings.ContainsAny(FormatInject(r), "\r\n\x00") {
			t.Fatalf("accepted %+v", r)
		}
		if again, err := ParseInject(FormatInject(r)); err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%+v became %+v, %v", r, again, err)
		}
		onHost, err := FromProto(ToProto(&client.NetworkConfig{AllowInternetAccess: new(true), Inject: []client.InjectRule{r}}))
		if err != nil || onHost.Inject[0].Key() != Rule(r).Key() {
			t.Fatalf("%+v reached the host as %+v, %v", r, onHost, err)
		}
	})
}

func TestOnlySchemesAndSeparatorsStayPlain(t *testing.T) {
	for value, literal := range map[string]bool{
		"Basic ${base64(me:${secrets.a})}": false, "${base64(${secrets.a}:)}": false, "${base64(key:)}": true, "${base64(${secrets.a}:pass)}": true, "${base64(me:pass${secrets.a})}": true,
		"${secrets.a}": false, "Bearer ${secrets.a}": false, `id=${secrets.a}; key="${secrets.b}"`: false, "${sealed.AAAA}": false,
		"Bearer ": true, "Bearer key": true, "key:${secrets.a}": true, "a=key; b=${secrets.a}": true, "${secrets.a} key": true,
	} {
		if HasLiteral(client.InjectRule{Value: value}) != literal {
			t.Errorf("%q: want %t", value, literal)
		}
	}
}

func TestBindingMustCoverTheWholeRule(t *testing.T) {
	bindings := map[string]tenant.Secret{"free": {}, "bound": {Domains: []string{"a.example", "*.b.example"}}}
	for domain, allowed := range map[string]bool{
		"a.example": true, "x.b.example": true, "*.b.example": true, "*.x.b.example": true,
		"x.a.example": false, "*.a.example": false, "*.example": false, "b.example": false, "xb.example": false, "a.example.test": false,
	} {
		err := CheckSecrets([]client.InjectRule{{Domain: domain, Value: "${secrets.free}${secrets.bound}"}}, bindings)
		if allowed && err != nil || !allowed && !errors.Is(err, fault.SecretBound) {
			t.Errorf("%s: %v", domain, err)
		}
	}
}

func TestCubeRulesAreTranslatedOrRejected(t *testing.T) {
	const rule = `{"name":"n","match":{"scheme":"https","host":"a.example"},"action":{"allow":true,"audit":"metadata","inject":[{"header":"K","secret":"s","format":"Bearer ${SECRET}"}]}}`
	translate := func(rules string) (*client.NetworkConfig, error) {
		c := &client.NetworkConfig{AllowOut: []string{"*.example"}}
		if err := json.Unmarshal([]byte("["+rules+"]"), &c.Rules); err != nil {
			t.Fatal(err)
		}
		return Normalize(c)
	}
	want := &client.NetworkConfig{AllowOut: []string{"*.example"}, Inject: []client.InjectRule{{Domain: "a.example", Header: "K", Value: "Bearer s"}}}
	for _, rule := range []string{rule, strings.Replace(rule, `"scheme":"https",`, "", 1)} {
		if got, err := translate(rule); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", rule, got, err)
		}
	}
	for _, change := range [][2]string{
		{"true", "false"},
		{"https", "http"},
		{"a.example", "a.test"},
		{"a.example", "*"},
		{`"name"`, `"other"`},
		{`"host"`, `"path":"/v1","host"`},
		{`"host"`, `"method":["GET"],"host"`},
		{`"host"`, `"port":8443,"host"`},
		{`"host"`, `"sni":"b.example","host"`},
		{rule, rule + "," + strings.Replace(rule, "a.example", "*.example", 1)},
	} {
		if _, err := translate(strings.Replace(rule, change[0], change[1], 1)); !errors.Is(err, fault.Unsupported) {
			t.Errorf("%q: %v", change, err)
		}
	}
}
