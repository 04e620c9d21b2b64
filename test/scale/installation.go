package scale

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/cubelets"
)

// The secrets of an installation.
const (
	OperatorKey   = "e2b_0000000000000000000000000000000000000000"
	HostToken     = "host-token-of-the-scale-tests"
	CallbackToken = "callback-token-of-the-scale-tests"
	EncryptionKey = "encryption-key-of-the-scale-tests"
)

const artifactBytes = 1 << 20

// Installation is a database with simulated hosts.
type Installation struct {
	Size
	DB    *store.Store
	Fleet *cubelets.Fleet
	Keys  []string // of the tenants, the largest first

	owners    []string
	prototype string // the sandbox whose rows the others copy
}

// Start adds tenants with quotas and the templates, and starts the hosts. The master at url must be running.
func Start(ctx context.Context, db *store.Store, url string, size Size, heartbeat time.Duration) (_ *Installation, err error) {
	in, api := &Installation{Size: size, DB: db}, client.New(url, OperatorKey)
	for i := range tenants {
		quota := client.TenantQuota{Sandboxes: 1e6, CPUMillis: 1e9, MemoryBytes: 1 << 50, DiskBytes: 1 << 52, StorageBytes: 1 << 52}
		t, err := api.CreateTenant(ctx, client.TenantCreateRequest{Name: "tenant-" + strconv.Itoa(i), Quota: quota})
		if err != nil {
			return nil, err
		}
		key, err := api.CreateKey(ctx, client.KeyCreateRequest{Tenant: t.Name})
		if err != nil {
			return nil, err
		}
		in.owners, in.Keys = append(in.owners, t.ID), append(in.Keys, key.Secret)
	}
	if err := in.addTemplates(ctx); err != nil {
		return nil, err
	}
	in.Fleet, err = cubelets.Start(ctx, cubelets.Options{
		Hosts: size.Hosts, Room: host.Resources{MilliCPU: 1e8, MemBytes: 1 << 48, DiskBytes: 1 << 50, Slots: 10_000}, Token: config.Secret(HostToken),
		Masters: []string{url}, Every: heartbeat, ArtifactsOf: size.Artifacts, Current: true,
	})
	return in, err
}

// Request returns the create of an agent's sandbox.
func Request(n int64) client.SandboxCreateRequest {
	return client.SandboxCreateRequest{
		RequestID: fmt.Sprint("request-", n), TemplateID: ID("tpl-", int(n%popular)), Timeout: new(int64(24 * 3600)), IdlePauseMS: 30_000,
		Labels: map[string]string{"app": "agent", "session": fmt.Sprint("new-", n)},
	}
}

// AddPrototype creates and deletes the sandbox whose rows Fill copies.
func (in *Installation) AddPrototype(ctx context.Context, url string) error {
	api := client.New(url, in.Keys[0])
	created, err := api.CreateSandbox(ctx, Request(0))
	if err != nil {
		return err
	}
	in.prototype = created.SandboxID
	return api.DeleteSandbox(ctx, in.prototype)
}

// Center stands in for a template center whose store has every artifact.
func Center() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+roleapi.PathTCArtifactStat, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(roleapi.TCArtifactAnswer{Status: roleapi.DataPresent, ArtifactID: r.FormValue("artifact_id"), SizeBytes: artifactBytes}) // the caller notices
	})
	return mux
}
