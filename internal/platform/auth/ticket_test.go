package auth_test

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

func key(t *testing.T, secret config.Secret, salt, purpose string, resource ...string) auth.TicketKey {
	t.Helper()
	k, err := auth.NewTicketKey(secret, salt, purpose, resource...)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestTickets(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	k := key(t, "shared", "row", auth.ForDownload, "rfs-1", "sum")
	good := k.Ticket(now.Add(time.Minute))
	if err := k.Check(good, now, "it"); err != nil {
		t.Fatal(err)
	}
	if strings.ContainsAny(good, "+/=&? ") {
		t.Errorf("%q needs quoting in a URL", good)
	}
	if err := auth.ParseTicketKey(k.Reveal()).Check(good, now, "it"); err != nil {
		t.Errorf("parsed key: %v", err)
	}
	raw, err := base64.RawURLEncoding.DecodeString(good[4:])
	if err != nil {
		t.Fatal(err)
	}
	later := append([]byte{}, raw...)
	later[7]++ // one second more
	for name, c := range map[string]struct {
		key    auth.TicketKey
		ticket string
		now    time.Time
		want   *fault.Code
	}{
		"at expiry":        {k, good, now.Add(time.Minute), fault.TokenExpired},
		"long after":       {k, good, now.Add(24 * time.Hour), fault.TokenExpired},
		"none":             {k, "", now, fault.TokenRejected},
		"the row's token":  {k, "row", now, fault.TokenRejected},
		"other version":    {k, "pt2." + good[4:], now, fault.TokenRejected},
		"truncated":        {k, good[:len(good)-2], now, fault.TokenRejected},
		"longer":           {k, good + "AA", now, fault.TokenRejected},
		"altered expiry":   {k, "pt1." + base64.RawURLEncoding.EncodeToString(later), now, fault.TokenRejected},
		"another secret":   {key(t, "other", "row", auth.ForDownload, "rfs-1", "sum"), good, now, fault.TokenRejected},
		"revoked":          {key(t, "shared", "row 2", auth.ForDownload, "rfs-1", "sum"), good, now, fault.TokenRejected},
		"other purpose":    {key(t, "shared", "row", auth.ForPeers, "rfs-1", "sum"), good, now, fault.TokenRejected},
		"other resource":   {key(t, "shared", "row", auth.ForDownload, "rfs-2", "sum"), good, now, fault.TokenRejected},
		"other checksum":   {key(t, "shared", "row", auth.ForDownload, "rfs-1", "sum2"), good, now, fault.TokenRejected},
		"no key":           {auth.TicketKey{}, good, now, fault.TokenRejected},
		"no key or ticket": {auth.ParseTicketKey("zz"), auth.TicketKey{}.Ticket(now.Add(time.Hour)), now, fault.TokenRejected},
	} {
		if err := c.key.Check(c.ticket, c.now, "it"); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %s", name, err, c.want.Name)
		}
	}
}

func TestTicketsOfTheAlternateSecret(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, c := range []struct {
		signer, alternate config.Secret
		lifetime          time.Duration
		want              error
	}{
		{"own", "other", time.Minute, nil},
		{"other", "other", time.Minute, nil},
		{"other", "other", -time.Minute, fault.TokenExpired},
		{"third", "other", time.Minute, fault.TokenRejected},
		{"", "", time.Minute, fault.TokenRejected},
	} {
		ticket := key(t, c.signer, "", auth.ForReport, "job").Ticket(now.Add(c.lifetime))
		check := func(k auth.TicketKey) error { return k.Check(ticket, now, "it") }
		if err := auth.CheckTicket("own", c.alternate, check, "", auth.ForReport, "job"); !errors.Is(err, c.want) {
			t.Errorf("signed with %q: %v, want %v", c.signer.Reveal(), err, c.want)
		}
	}
}
