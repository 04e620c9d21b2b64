package servicecheck

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/kubenodes"
	"github.com/paddock-dev/paddock/internal/master/sso"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/redisconn"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/servercheck"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/starter"
	"github.com/paddock-dev/paddock/internal/templates/starter/debian"
	"github.com/paddock-dev/paddock/internal/workspaces/workspacehttp"
)

// Configured returns a check for each service that the configuration names. The Kubernetes check expects a guard for each of nodeHosts.
func Configured(c config.Config, nodeHosts []client.Host) (list []Check) {
	add := func(check Check, detail string, try func(context.Context) error) {
		check.Try = func(ctx context.Context) (string, error) { return detail, try(ctx) }
		list = append(list, check)
	}
	quiet := slog.New(slog.DiscardHandler)
	if strings.HasPrefix(c.Database.DSN.Reveal(), "mysql:") {
		list = append(list, Check{Name: "database", Direct: true, Try: func(ctx context.Context) (string, error) {
			version, err := servercheck.Run(ctx, store.OptionsOf(c.Database, nil))
			return version + " is writable, with the privileges and locks that Paddock needs", err
		}})
	}
	if c.Redis.Enabled() {
		redisconn.LogTo(quiet)
		add(Check{Name: "redis", Direct: true}, "keys, transactions and channels work", func(ctx context.Context) error { return redisconn.Try(ctx, c.Redis) })
	}
	if c.ArtifactStore.Backend == "s3" {
		add(Check{Name: "object store", Setting: "artifact_store.s3.endpoint"}, "listing, writing, reading, signed URLs and deleting work", func(ctx context.Context) error { return blob.ProbeS3(ctx, c.ArtifactStore.S3) })
	} else {
		for _, d := range [][2]string{{"artifact_store.dir", c.ArtifactStore.Dir}, {"artifact_store.state_dir", c.ArtifactStore.StateDir}, {"objects.dir", c.Objects.Dir}} {
			add(Check{Name: d[0], Direct: true}, d[1]+" can be written", func(context.Context) error { return blob.ProbeDir(d[0], d[1]) })
		}
	}
	if c.SSO.Issuer != "" {
		add(Check{Name: "sign-on", Setting: "sso.issuer", CASetting: "sso.ca_file"}, c.SSO.Issuer+" has keys and accepts the client", func(ctx context.Context) error {
			provider, err := sso.New(c.SSO, quiet)
			if err != nil {
				return err
			}
			return provider.Check(ctx)
		})
	}
	for _, set := range [][2]string{{"workspace_api.jwt.user_jwks_url", c.WorkspaceAPI.JWT.UserJWKSURL}, {"workspace_api.jwt.gateway_jwks_url", c.WorkspaceAPI.JWT.GatewayJWKSURL}} {
		if set[1] != "" {
			add(Check{Name: set[0]}, "the set has a key for signatures", func(context.Context) error { return inSetting(set[0], workspacehttp.TryKeySet(set[1])) })
		}
	}
	if telemetry.Exports(c.Telemetry) {
		add(Check{Name: "traces"}, "the collector accepted a span", func(ctx context.Context) error {
			return inSetting("telemetry.otlp_endpoint, which needs the collector's HTTP port, and OTEL_EXPORTER_OTLP_HEADERS", telemetry.Try(ctx, c.Telemetry))
		})
	}
	if m := c.Master; m.KubernetesNamespace != "" {
		add(Check{Name: "kubernetes", Direct: true}, "the master has its permissions, and the guards protect their nodes", func(ctx context.Context) error {
			return kubenodes.Check(ctx, m.KubernetesCredentials, m.KubernetesNamespace, nodeHosts)
		})
	}
	hosts := slices.DeleteFunc(slices.Clone(c.TemplateCenter.TenantRegistries), func(host string) bool { return strings.Contains(host, "*") })
	for _, entry := range c.TemplateCenter.RegistryMirrors {
		_, mirror, _ := strings.Cut(entry, "=")
		host, _, _ := strings.Cut(mirror, "/")
		hosts = append(hosts, host)
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		list = append(list, registry(c.TemplateCenter, host, false))
	}
	return list
}

func registry(c config.TemplateCenter, host string, optional bool) Check {
	return Check{Name: "registry " + host, Optional: optional, CASetting: "templatecenter.registry_certs_dir", Try: func(ctx context.Context) (string, error) {
		needsLogin, err := source.NewRegistries(c).Try(ctx, host, c.InsecureRegistries)
		if needsLogin {
			return "its API answers, and wants a login, which this account does not have", nil
		}
		return "its API answers", err
	}}
}

// Defaults returns checks of the public services that Paddock uses by default. They also show whether
// the proxy works.
func Defaults(c config.Config) []Check {
	mirror := os.Getenv("DEBIAN_MIRROR")
	list := []Check{registry(c.TemplateCenter, "docker.io", true), {Name: "starters", Optional: mirror == "", Try: func(ctx context.Context) (string, error) {
		u, err := debian.ParseMirror(cmp.Or(mirror, starter.DefaultMirror))
		if err == nil {
			_, _, err = debian.Get(ctx, u.JoinPath("dists", debian.Suite, "InRelease"), 1)
		}
		return "the mirror has Debian " + debian.Suite, inSetting("DEBIAN_MIRROR", err)
	}}}
	return slices.Concat(list, denyRules(c.Outbound), sandboxProxy(c, "deb.debian.org"))
}

// inSetting makes a setting the remedy of err, which may be nil.
func inSetting(setting string, err error) error {
	if err == nil {
		return nil
	}
	return &fault.Error{Code: fault.BadConfig, Message: "cannot use it", Cause: err, Remedy: "check " + setting}
}
