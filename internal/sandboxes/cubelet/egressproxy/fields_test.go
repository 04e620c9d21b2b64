package egressproxy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"testing"
)

func TestResponsesDoNotRepeatAKey(t *testing.T) {
	w, policy := newWorld(t), usualPolicy()
	policy.Inject[0].Header = "?auth[key]"
	const key = "SECRET/1 %"
	const spellings = "auth%5Bkey%5D=SECRET%2f1+%25&u=%3dSECRET%252F1%2b%2525&%53ECRET/1%20%&SECRET/2"
	const concealed = "auth%5Bkey%5D=injected&u=%3dinjected&injected&SECRET/2"
	w.mux.HandleFunc("/fields", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", spellings)
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("Trailer", "Next")
		fmt.Fprint(w, "body")
		w.Header().Set("Next", spellings)
		w.Header().Set(http.TrailerPrefix+"Unannounced", spellings)
	})
	w.mux.HandleFunc("/moved", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "/"+r.Header.Get("To"))
		w.Header()["Transfer-Encoding"] = r.Header["Coding"]
		w.WriteHeader(http.StatusFound)
		fmt.Fprint(w, "see ", r.Header.Get("To"))
	})
	b := w.sandbox(policy)
	b.set(key)
	for _, c := range []*http.Client{b.http1, b.http2} {
		c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		var hint string
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(_ int, h textproto.MIMEHeader) error {
			hint = h.Get("Link")
			return nil
		}})
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://api.test/fields", nil)
		check(t, err)
		r, err := c.Do(request)
		check(t, err)
		_, err = io.Copy(io.Discard, r.Body)
		check(t, err)
		check(t, r.Body.Close())
		for place, got := range map[string]string{"hint": hint, "header": r.Header.Get("Link"), "trailer": r.Trailer.Get("Next"), "other trailer": r.Trailer.Get("Unannounced")} {
			if got != concealed {
				t.Errorf("%s %s: %q", r.Proto, place, got)
			}
		}
	}
	for _, framing := range []string{"", " Coding chunked", " Coding identity"} {
		b.want("POST https://api.test/moved To SECRET/1+%25"+framing, "302")
		b.want("POST https://api.test/moved To other"+framing, "302 see other")
	}
}

func TestAProgramCannotUndoAnInjectedHeader(t *testing.T) {
	w, policy := newWorld(t), usualPolicy()
	policy.Inject[0].Header = "X-Org"
	w.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Got", r.Trailer.Get("Checksum")+r.Trailer.Get("X-Org")+r.Trailer.Get("X_org"))
		fmt.Fprint(w, r.Header["Connection"], r.Header["X-Org"])
	})
	b := w.sandbox(policy)
	for sent, want := range map[string]string{"X-Org": "[]", "a,x-org,b Connection X-ORG": "[a,b]", "X-Other": "[X-Other]"} {
		if got := fetch(b.http1, "GET https://api.test Connection "+sent); got != "200 "+want+" ["+token+"]" {
			t.Errorf("%s: %s", sent, got)
		}
	}
	for _, c := range []*http.Client{b.http1, b.http2} {
		request, err := http.NewRequest(http.MethodPut, "https://api.test", io.MultiReader(strings.NewReader("body")))
		check(t, err)
		request.Trailer = http.Header{"Checksum": {"1"}, "X-Org": {"other"}, "X_org": {"other"}}
		r, err := c.Do(request)
		check(t, err)
		if check(t, r.Body.Close()); r.Header.Get("Got") != "1" {
			t.Errorf("%s: %v", r.Proto, r.Header)
		}
	}
}
