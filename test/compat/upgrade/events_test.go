package upgrade

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/client"
)

const webhookSecret = "the-secret-of-the-receiver"

// receiver records the deliveries whose signature is right.
type receiver struct {
	url  string
	seen sync.Map // by the webhook's path and the event's ID
}

// newReceiver must be called before the installation starts.
func newReceiver(in *installation) *receiver {
	r := &receiver{}
	server := httptest.NewServer(r)
	in.t.Cleanup(server.Close)
	r.url = server.URL
	const allowed = "PADDOCK_CONTROLLER_ALLOWED_ADDRESSES"
	in.Setenv(allowed + "=" + in.Getenv(allowed) + "," + server.Listener.Addr().String())
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	fmt.Fprintf(mac, "%s.%s.", req.Header.Get("Webhook-Id"), req.Header.Get("Webhook-Timestamp"))
	body, err := io.ReadAll(io.TeeReader(req.Body, mac))
	var e client.Event
	if err != nil || json.Unmarshal(body, &e) != nil || req.Header.Get("Webhook-Signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	r.seen.Store(req.URL.Path+e.ID, true)
}

// addWebhook adds a webhook with one delivery, and keeps that event's cursor.
func (r *receiver) addWebhook(in *installation, name string) func() {
	hook := field(in.t, in.runWith(process{stdin: webhookSecret}, "webhook", "add", r.url+"/"+name, "--type", "sandbox.updated", "--secret-stdin", "-o", "json"), "webhook_id")
	id := in.run("sandbox", "create", "box")
	events := in.master + "/cube/events?subject=" + id
	await := func(e client.Event) {
		in.Eventually("a signed delivery", func() bool {
			_, ok := r.seen.LoadAndDelete("/" + name + e.ID)
			return ok
		})
	}
	update := func(query string) client.Event {
		in.run("sandbox", "timeout", id, "1h")
		var page client.EventsResponse
		check(in.t, json.Unmarshal([]byte(in.call(http.MethodGet, events+"&type=sandbox.updated"+query, "")), &page))
		if len(page.Data) != 1 {
			in.t.Fatalf("want one event: %+v", page)
		}
		await(page.Data[0])
		return page.Data[0]
	}
	history := func() any {
		var page struct{ Data any }
		check(in.t, json.Unmarshal([]byte(in.call(http.MethodGet, events, "")), &page))
		return page.Data
	}
	logged := func(e client.Event) bool {
		return strings.Contains(in.run("webhook", "deliveries", hook, "-o", "json"), e.ID)
	}
	old, before := update(""), history()
	in.Eventually("the delivery's record", func() bool { return logged(old) })

	return func() {
		if differences := lost("events", before, history()); len(differences) > 0 || !logged(old) {
			in.t.Errorf("the events or their delivery log changed: %v", differences)
		}
		update("&after=" + old.Cursor)
		in.run("webhook", "redeliver", hook, fmt.Sprint(old.Sequence))
		await(old)
		in.run("webhook", "delete", hook)
		in.run("sandbox", "delete", id)
	}
}
