package master_test

import (
	"context"
	"net/http"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/recovery"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
)

func TestOnlyConsecutiveReleasesRunSideBySide(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, sqlite(t)), t.Context()
	r.start()
	for i, c := range []struct {
		protocol int // 0 is none
		version  string
		accepted bool
	}{
		{0, "f21c685", false},
		{0, "0.0.0-20261001000000.g0c01bd3c", false},
		{0, "0.5.0", false},
		{0, "0.6.0", true},
		{0, "v0.0.0-20270101000000-a443c8be0000", true},
		{roleapi.Protocol, "0.7.0", true},
		{roleapi.Protocol + 1, "0.8.0", true},
		{roleapi.Protocol + 2, "0.9.0", false},
	} {
		peer, id := roleapi.NewHostClient(r.front.URL, hostToken), "peer"+strconv.Itoa(i)
		peer.Prepare = func(q *http.Request) {
			if c.protocol > 0 {
				q.Header.Set("X-Paddock-Protocol", strconv.Itoa(c.protocol))
			}
		}
		answer, err := peer.RegisterWithAnswer(ctx, roleapi.HostRegisterRequest{
			NodeID: id, HostIP: "127.0.0.1", GRPCPort: 1 + i, InstanceType: "cubebox", Version: c.version, HostOrigin: roleapi.HostOrigin{Machine: "a/1"},
		})
		reportErr := peer.Call(ctx, http.MethodPost, roleapi.PathProcessesWithToken,
			roleapi.ProcessReport{ID: id, Role: "proxy", Version: c.version}, &client.Envelope{})
		if !c.accepted {
			refused(t, err, fault.OlderVersionRunning)
			refused(t, reportErr, fault.OlderVersionRunning)
		} else if err != nil || reportErr != nil || !answer.Finalized || !answer.Without040 {
			t.Errorf("%+v: %+v, %v, %v", c, answer, err, reportErr)
		}
	}
}

func TestMigrationsWaitForTheStopOfAnOldRole(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, sqlite(t)), t.Context()
	must(t, recovery.RecordProcess(ctx, r.db, roleapi.ProcessReport{ID: "previous", Role: "master", Version: "0.6.0"}))
	must(t, recovery.CheckRunningRoles(ctx, r.db, 46))
	must(t, recovery.RecordProcess(ctx, r.db, roleapi.ProcessReport{ID: "older", Role: "cloud", Version: "0.5.0"}))
	refused(t, recovery.CheckRunningRoles(ctx, r.db, 46), fault.OlderVersionRunning)
	r.update(func(ctx context.Context, tx *store.Tx) error {
		return errOf(tx.Exec(ctx, `UPDATE process SET heard_us = 1`))
	})
	must(t, recovery.CheckRunningRoles(ctx, r.db, 46))
}
