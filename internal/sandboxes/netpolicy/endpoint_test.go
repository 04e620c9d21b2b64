package netpolicy

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestEntriesWithAPort(t *testing.T) {
	c, err := Normalize(&client.NetworkConfig{AllowOut: []string{"DB.example.:05432", "*.git.example:22"}})
	if err != nil || !slices.Equal(c.AllowOut, []string{"db.example:5432", "*.git.example:22"}) || OpensPrivate(c) {
		t.Fatalf("%+v, %v", c, err)
	}
	p, err := FromProto(ToProto(c))
	if err != nil || !p.Resolves("db.example") || p.Resolves("other.example") || AllowsDomain(c, "db.example") {
		t.Fatalf("%+v, %v", p, err)
	}
	for s, want := range map[string]bool{"db.example:5432": true, "a.b.git.example:22": true, "git.example:22": false, "db.example:22": false, "db.example:70968": false} {
		if p.ListsEndpoint(s) != want {
			t.Errorf("%s: want %t", s, want)
		}
	}
	bad := []client.NetworkConfig{{DenyOut: []string{"db.example:22"}}}
	for _, s := range strings.Fields("a:0 a:53 a:65536 a: a:ssh a:+1 a:1-2 a:1/udp a:* 192.0.2.1:22 10.0.0.0/8:22 [::1]:22 postgres://me:hunter2@a:5432/db me:hunter2@a") {
		bad = append(bad, client.NetworkConfig{AllowOut: []string{s}})
	}
	for _, c := range bad {
		_, err := Normalize(&c)
		if e, ok := errors.AsType[*fault.Error](err); !ok || !errors.Is(err, fault.InvalidInput) || e.Remedy == "" || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAHostKeepsTheKeyOfAStoredBasicRule(t *testing.T) {
	stored := client.InjectRule{Domain: "a.example", Header: "Authorization", Value: "Basic ${secrets.a}:${secrets.b}"}
	p, err := FromProto(ToProto(&client.NetworkConfig{AllowOut: []string{"a.example"}, Inject: []client.InjectRule{stored}}))
	if err != nil || p.Inject[0].Key() != Rule(stored).Key() {
		t.Errorf("%+v, %v", p, err)
	}
}
