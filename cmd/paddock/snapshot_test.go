package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnErrorOfSeveralLinesStaysInItsRow(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"data": [{"error": "one\ntwo\tthree\n", "reason": "one\ntwo\tthree\n"}]}`)
	}))
	defer server.Close()
	for _, kind := range []string{"snapshot", "sandbox"} {
		got := paddock(t, kind, "list", "--address", server.URL, "--api-key", "key")
		if strings.Count(got.out, "\n") != 2 || !strings.HasSuffix(got.out, "one; two three\n") {
			t.Errorf("%s list: %+v", kind, got)
		}
	}
}
