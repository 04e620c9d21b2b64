package sandboxcmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
)

func TestAnErrorOfSeveralLinesStaysInItsRow(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"data": [{"error": "one\ntwo\tthree\n", "reason": "one\ntwo\tthree\n"}]}`)
	}))
	defer server.Close()
	for kind, program := range map[string]clitest.Program{"snapshot": SnapshotCommand, "sandbox": Command} {
		got := program.Run(t, kind, "list", "--address", server.URL, "--api-key", "key")
		if strings.Count(got.Stdout, "\n") != 2 || !strings.HasSuffix(got.Stdout, "one; two three\n") {
			t.Errorf("%s list: %+v", kind, got)
		}
	}
}
