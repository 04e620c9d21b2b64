package cloud_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/keyring"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/secretdb"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestMCPServersAreEncrypted(t *testing.T) {
	const servers = `[{"name":"s","type":"stdio","command":"x","args":["hunter2"]}]`
	test := func(r rig) {
		defer func() { r.ok(r.sql(`DELETE FROM master_key`, `DELETE FROM key_history`)) }()
		stored := func(id ws.RunID) string {
			run := request(r, cloud.GetRun{Run: id})
			opened, err := r.cloud.OpenMCP(r.Context(), run)
			r.ok(err)
			r.equal(opened, servers)
			return run.Options.MCP
		}
		withServers := task(func(c *cloud.StartRun) { c.MCP = servers })
		r.withAddedAgent()
		early := request(r, withServers).ID
		r.ok(r.cloud.StorePlainMCP(r.Context(), early, servers))
		late := request(r, withServers).ID
		r.equal(values{r.reportsWrongKey(), strings.Contains(stored(late), "hunter2"), stored(early)}, values{false, false, stored(late)})

		ring, err := keyring.New("second", "first")
		r.ok(err)
		second := ring.Configured()[0]
		r.ok(r.cloud.DB.Update(r.Context(), func(tx *store.Tx) error {
			return errors.Join(secretdb.PinKey(r.Context(), tx, "", second.ID), secretdb.PutHistory(r.Context(), tx, second.ID, second.SealHistory(ring.Configured())))
		}))
		r.useKey("second")
		r.equal(strings.Contains(stored(late), second.Vault.ID()), false)
		r.equal(values{r.reportsWrongKey(), strings.Contains(stored(late), second.Vault.ID())}, values{false, true})
	}
	onSQLite(t, test)
	onMariaDB(t, test)
}
