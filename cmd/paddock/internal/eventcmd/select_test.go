package eventcmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// eventLog serves the events 1 to n. Each happened that many seconds after the epoch, and its cursor is its number.
func eventLog(t *testing.T, n int) *client.Client {
	var all []client.Event
	for i := 1; i <= n; i++ {
		all = append(all, client.Event{Sequence: int64(i), Cursor: strconv.Itoa(i), At: time.Unix(int64(i), 0).Format(time.RFC3339)})
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		number := func(name string) int { n, _ := strconv.Atoi(q.Get(name)); return n }
		if q.Has("after") && q.Has("offset") || number("limit") < 1 || number("limit") > maxPage {
			http.Error(w, "bad query", http.StatusBadRequest)
			return
		}
		page, forward := slices.Clone(all[number("after"):]), q.Has("after") || q.Has("oldest_first")
		if !forward {
			slices.Reverse(page)
		}
		page = page[min(number("offset"), len(page)):]
		resp := client.EventsResponse{Cursor: strconv.Itoa(n), Data: page[:min(number("limit"), len(page))]}
		if forward && len(resp.Data) > 0 {
			resp.Cursor = resp.Data[len(resp.Data)-1].Cursor
		}
		if err := json.NewEncoder(w).Encode(resp); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return client.New(server.URL, "key")
}

func TestListSince(t *testing.T) {
	for _, c := range []struct{ events, since, limit, want int }{
		{0, 1, 0, 0},
		{1, 1, 0, 1},
		{10, 11, 0, 0},
		{10, 10, 0, 1},
		{10, 0, 0, 10},
		{65, 1, 0, 65},
		{65, 2, 0, 64},
		{2500, 2000, 0, 501},
		{2500, 100, 0, 2401},
		{2500, 100, 3, 3},
	} {
		list, cursor, err := listSince(t.Context(), eventLog(t, c.events), client.EventQuery{Limit: c.limit}, time.Unix(int64(c.since), 0))
		if err != nil || len(list) != c.want {
			t.Fatalf("%+v: %d events, %v", c, len(list), err)
		}
		last := c.events
		for i, e := range list {
			if last = max(c.since, 1) + i; e.Sequence != int64(last) {
				t.Fatalf("%+v: event %d is number %d", c, i, e.Sequence)
			}
		}
		if cursor != strconv.Itoa(last) {
			t.Errorf("%+v: cursor %s, want %d", c, cursor, last)
		}
	}
}
