package portable

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/test/portable/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

// nextRuntime returns the setting of a runsc with another version. It cannot restore memory, so the old one must.
func nextRuntime(t *testing.T, c *rig.Cluster) string {
	wrapper := filepath.Join(t.TempDir(), "runsc")
	script := "#!/bin/sh\ncase $* in\n--version) RUNSC $1 | sed '1s/paddock-.*/paddock-next/' ;;\n*' restore '*) exit 1 ;;\n*) exec RUNSC \"$@\" ;;\nesac\n"
	c.Check(os.WriteFile(wrapper, []byte(strings.ReplaceAll(script, "RUNSC", c.Program("runsc"))), 0o700))
	return "PADDOCK_RUNSC=" + wrapper
}

// The runtime is retired while the host that has its memory is down. That host returns, and is then replaced with a new
// one, which at first has the retired version installed.
func TestARetiredRuntimeReturnsOnNoHost(t *testing.T) {
	tier.Long(t)
	const retired = "was retired for the whole installation"
	c := rig.New(t, rig.Options{Hosts: 1, Shared: true, Env: []string{"PADDOCK_DURABLE_STATE=off"}})
	h, next := c.Hosts[0], nextRuntime(t, c)
	id := c.Must("sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi")
	c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo kept >/file")
	c.Must("sandbox", "pause", "--durable", id)
	c.Eventually("the master's copy of runsc", func() error {
		if records, _ := filepath.Glob(filepath.Join(c.StoreDir, "saved-state", "runtimes", "*.record")); len(records) == 0 { // the pattern is valid
			return os.ErrNotExist
		}
		return nil
	})
	list, err := c.API.ListRuntimes(t.Context())
	c.Check(err)
	old := list.Runtimes[len(list.Runtimes)-1].Version // Those of earlier releases come first.
	wantRefusal := func(want string, args ...string) {
		t.Helper()
		_, stderr, _ := c.Try(args...)
		contains(t, stderr, want)
	}

	c.Master.Start(next)
	wantRefusal("installed one of the hosts "+h.ID, "runtime", "retire", "--everywhere", "--force", old)
	h.PowerOff()
	wantRefusal("installed one of the hosts "+h.ID, "runtime", "retire", "--everywhere", "--force", old)
	h.Boot(next)
	h.Await("healthy")
	h.PowerOff()
	needs, warning, err := c.Try("runtime", "list", "--everywhere")
	c.Check(err)
	contains(t, needs, id) // from the object store's copy
	contains(t, warning, "lacks what only host "+h.ID)
	wantRefusal(id, "runtime", "retire", "--everywhere", old)
	_, warning, err = c.Try("runtime", "retire", "--everywhere", "--force", old)
	c.Check(err)
	contains(t, warning, "host "+h.ID+" has not confirmed")

	h.Boot(next)
	h.Await("healthy")
	wantRefusal(retired, "sandbox", "resume", id)

	// A database from before the retirement learns of it from the object store.
	h.Wipe()
	c.Master.Kill()
	db, err := sql.Open("mysql", strings.TrimPrefix(c.DSN, "mysql://"))
	c.Check(err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), `DELETE FROM retired_runtime`)
	c.Check(err)
	c.Master.Start(rig.Impatient, next)
	c.Eventually("the row of the retirement", func() error {
		return db.QueryRowContext(t.Context(), `SELECT version FROM retired_runtime`).Scan(new(string))
	})

	c.Eventually("the removal of "+h.ID, func() error { _, _, err := c.Try("host", "remove", "--force", h.ID); return err })
	c.Master.Start(next)
	h.Boot()
	c.Eventually("the reason why "+h.ID+" is not ready", func() error {
		shown, err := c.API.GetHost(t.Context(), h.ID)
		if err == nil && (shown.Health != string(host.NotReady) || !strings.Contains(shown.Reason, retired)) {
			err = fmt.Errorf("it is %s (%s)", shown.Health, shown.Reason)
		}
		return err
	})
	wantRefusal("no_host", "sandbox", "create", rig.Template, "--cpu", "1", "--memory", "128Mi")
	h.PowerOff()
	h.Boot(next)
	h.Await("healthy")
	wantRefusal(retired, "sandbox", "resume", id)
	report, _, _ := c.Try("verify")
	contains(t, report, "AT_RISK", id, retired)
	c.Must("sandbox", "resume", "--files-only", id)
	contains(t, c.Must("sandbox", "exec", id, "--", "cat", "/file"), "kept")
}
