package sandboxcmd

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/sandboxes/guest/pty"
)

func TestOnlyATerminalGetsNamesAliasesAndAges(t *testing.T) {
	created := time.Now().Add(-5*time.Hour - time.Minute).UTC().Format(time.RFC3339)
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.String() {
		case "/cube/sandbox/list":
			fmt.Fprintf(w, `{"data": [{"sandbox_id": "i1", "name": "dev", "status": "RUNNING", "template_id": "tpl-1", "host_id": "h", "sandbox_ip": "127.0.0.2", "created_at": %q},
				{"sandbox_id": "i2", "status": "ALLOCATING", "template_id": "tpl-2", "created_at": %[1]q}]}`, created)
		case "/cube/template?template_id=tpl-1":
			_, _ = io.WriteString(w, `{"alias": "base"}`)
		default:
			http.NotFound(w, r)
		}
	}))
	defer master.Close()
	args := []string{"sandbox", "ps", "--address", master.URL, "--api-key", "key"}
	check := func(where, got, want string) {
		if strings.Join(strings.Fields(got), " ") != want {
			t.Errorf("%s:\n%s\nwant %s", where, got, want)
		}
	}
	check("in a pipe", clitest.Program(Command).Run(t, args...).Stdout,
		"SANDBOX_ID STATUS TEMPLATE_ID HOST IP CREATED_AT DURABLE REASON i1 RUNNING tpl-1 h 127.0.0.2 "+created+" no i2 ALLOCATING tpl-2 "+created+" no")

	screen, fd, err := pty.Open(24, 200)
	clitest.Must(t, err)
	defer screen.Close()
	tty := os.NewFile(uintptr(fd), "tty")
	clitest.Program(Command).Exec(t.Context(), args, nil, tty, tty)
	clitest.Must(t, tty.Close())
	shown, _ := io.ReadAll(screen) // a closed terminal ends with an error
	check("on a terminal", string(shown), "SANDBOX_ID NAME STATUS TEMPLATE HOST IP AGE DURABLE REASON i1 dev RUNNING base h 127.0.0.2 5h no i2 - ALLOCATING tpl-2 - - 5h no")
}
