package render

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var roles = []string{"master", "templatecenter", "cloud", "controller", "e2b", "proxy", "cubelet"}

func production(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/production.yaml")
	must(t, err)
	return string(text)
}

func TestLint(t *testing.T) {
	t.Parallel()
	for _, values := range []string{"", production(t)} {
		if _, err := helm(t, values, "lint", "--strict"); err != nil {
			t.Error(err)
		}
	}
}

func TestDefaultsUseOneVolume(t *testing.T) {
	t.Parallel()
	r := template(t, "")
	for _, role := range roles {
		c := r.config(t, role)
		equal(t, role+"'s tls.enabled", c.TLS.Enabled, true)
		equal(t, role+"'s master.addr", c.Master.Addr, "https://paddock-master.agents.svc.cluster.local:8089")
	}
	master, center := r.config(t, "master"), r.config(t, "templatecenter")
	equal(t, "console.cloud_url", master.Console.CloudURL, master.Objects.URL)
	equal(t, "the template center's address", master.Master.TemplateCenterAddr, "https://paddock-templatecenter.agents.svc.cluster.local:8090")
	if token := master.Auth.CallbackToken; token == "" || token != center.Auth.CallbackToken {
		t.Error("the master and the template center do not share a callback token")
	}
	for _, role := range []string{"master", "templatecenter", "cloud"} {
		w := r.workload(t, role)
		equal(t, role+"'s database", r.config(t, role).Database.DSN.Reveal(), "sqlite:/srv/paddock/data/paddock.db")
		equal(t, role+"'s strategy", w.Spec.Strategy.Type, "Recreate")
		w.has(t, `claimName: "paddock-data"`, `{"matchLabels":{"paddock.dev/volume":"paddock"}}`)
	}

	host := r.config(t, "cubelet")
	equal(t, "the cubelet's join token", host.TLS.JoinToken.Reveal(), master.TLS.JoinToken.Reveal())
	if host.Auth.APIKey+host.Auth.HostToken+host.Auth.CallbackToken != "" || strings.Contains(r.workload(t, "cubelet").source, "tls.key") {
		t.Error("the cubelet gets a secret of the control plane")
	}
	equal(t, "the compute selector", r.workload(t, "cubelet").Spec.Template.Spec.NodeSelector["paddock.dev/compute"], "true")
}

func TestProductionValues(t *testing.T) {
	t.Parallel()
	r := template(t, production(t))
	for key, o := range r {
		if o.Kind == "Secret" || o.Kind == "PersistentVolumeClaim" || key == "PodDisruptionBudget/paddock-templatecenter" {
			t.Errorf("%s is rendered", key)
		}
	}
	for _, role := range roles {
		p := r.workload(t, role).Spec.Template.Spec
		equal(t, role+"'s log.format", r.config(t, role).Log.Format, "json")
		equal(t, role+"'s image", p.Containers[0].Image, "mirror.example.com/team/paddock:1.2.3")
		equal(t, role+"'s pool", p.NodeSelector["pool"] == "compute", role == "cubelet")
		equal(t, role+"'s selectors", len(p.NodeSelector), 1)
		equal(t, role+"'s affinities", len(p.Affinity), 0)
	}
	master, center, host := r.config(t, "master"), r.config(t, "templatecenter"), r.config(t, "cubelet")
	equal(t, "the DSN", master.Database.DSN.Reveal(), "mysql://paddock@tcp(db.example.com:3306)/paddock")
	equal(t, "the password", master.Database.Password.Reveal(), r.secret(t, secretRef{Name: "own-mysql", Key: "password"}))
	equal(t, "the S3 key", center.ArtifactStore.S3.SecretKey.Reveal(), r.secret(t, secretRef{Name: "own-s3", Key: "secret-key"}))
	equal(t, "the master's S3 key", master.ArtifactStore.S3.SecretKey.Reveal(), center.ArtifactStore.S3.SecretKey.Reveal())
	equal(t, "master.durable_state", master.Master.DurableState, "on")
	equal(t, "the download URL", master.Master.DownloadBaseURL, "https://master.example.com:8089")
	equal(t, "console.port_url", master.Console.PortURL, "https://{port}-{sandbox_id}.sandbox.example.com/")
	equal(t, "the log level", master.Log.Level, "warn")
	equal(t, "the master's sweep interval", master.Master.SweepInterval, 3*time.Second)
	equal(t, "the entry limit", center.TemplateCenter.ImageLimits.Entries, 3_000_000)
	equal(t, "the sandbox limit", host.Cubelet.MaxSandboxes, 100)
	equal(t, "the capacity", host.Cubelet.CapacityMemoryMiB, 2<<20)
	equal(t, "the cubelet may download from S3", slices.Contains(host.Redirects(), "s3.example.com:443"), true)
	for _, name := range []string{"master.example.com", "paddock.example.com", "paddock-master.agents.svc.corp.local"} {
		equal(t, "tls.names has "+name, slices.Contains(master.TLS.Names, name), true)
	}
	equal(t, "resolv.conf", r.get(t, "ConfigMap/paddock-cubelet").Data["resolv.conf"], "nameserver 10.0.0.2\n")
	r.get(t, "PodDisruptionBudget/paddock-master").has(t, "maxUnavailable: 1")
	r.get(t, "Service/paddock-master").has(t, "type: LoadBalancer", `["10.0.0.0/16"]`)
	r.get(t, "Ingress/paddock-master").has(t, `host: "paddock.example.com"`, "backend-protocol: HTTPS", `secretName: "own-ingress"`)
	r.get(t, "Ingress/paddock-proxy").has(t, `host: "*.sandbox.example.com"`, `secretName: "paddock-proxy-tls"`)
	r.get(t, "Certificate/paddock-proxy").has(t, "secretName: paddock-proxy-tls", `name: "letsencrypt"`)
	r.get(t, "ServiceMonitor/paddock-compute-metrics").has(t, "serverName: host.paddock.internal")
	equal(t, "the ServiceMonitor's label", r.get(t, "ServiceMonitor/paddock-control-metrics").Metadata.Labels["release"], "prometheus")
}

func TestTemplateCentersShareAVolume(t *testing.T) {
	t.Parallel()
	r := template(t, `{mysql: {bundled: {enabled: true}}, redis: {bundled: {enabled: true}}, persistence: {accessMode: ReadWriteMany}, templatecenter: {replicas: 2}}`)
	c, w := r.config(t, "templatecenter"), r.workload(t, "templatecenter")
	equal(t, "the locked data directory", c.DataDir, "/scratch/data")
	equal(t, "the artifact directory", c.ArtifactStore.Dir, "/srv/paddock/artifacts")
	equal(t, "the affinities", len(w.Spec.Template.Spec.Affinity), 0)
	equal(t, "Redis", c.Redis.URL.Reveal(), "redis://paddock-redis.agents.svc.cluster.local:6379")
	if c.Database.Password == "" || c.Redis.Password == "" {
		t.Error("a bundled server has no password")
	}
}

func TestMastersShareDurableStateOnTheVolume(t *testing.T) {
	t.Parallel()
	r := template(t, `{mysql: {bundled: {enabled: true}}, master: {replicas: 2}, config: {master: {durable_state: "off"}}}`)
	c, w := r.config(t, "master"), r.workload(t, "master")
	equal(t, "the locked data directory", c.DataDir, "/scratch/data")
	equal(t, "the state directory", c.ArtifactStore.StateDir, "/srv/paddock/saved-state")
	equal(t, "master.durable_state", c.Master.DurableState, "off")
	equal(t, "the strategy", w.Spec.Strategy.Type, "RollingUpdate")
	w.has(t, `claimName: "paddock-data"`, `{"matchLabels":{"paddock.dev/volume":"paddock"}}`)
}

func TestComputeOnlyWithoutTLS(t *testing.T) {
	t.Parallel()
	r := template(t, `{control: {enabled: false}, tls: {enabled: false}, auth: {hostToken: "0123456789abcdef"}, cubelet: {masterUrl: "http://192.0.2.9:8089"}}`)
	equal(t, "the objects", strings.Join(slices.Sorted(maps.Keys(r)), " "),
		"ConfigMap/paddock-cubelet ConfigMap/paddock-preflight DaemonSet/paddock-cubelet Pod/paddock-preflight ResourceQuota/paddock-cubelet Secret/paddock")
	c := r.config(t, "cubelet")
	equal(t, "master.addr", c.Master.Addr, "http://192.0.2.9:8089")
	equal(t, "the host token", c.Auth.HostToken.Reveal(), "0123456789abcdef")
}

func TestChangesRestartOnlyTheirPlane(t *testing.T) {
	t.Parallel()
	checksums := func(values string) (control, compute string) {
		r := template(t, values)
		return r.workload(t, "master").Spec.Template.Metadata.Annotations["paddock.dev/checksum"], r.workload(t, "cubelet").Spec.Template.Metadata.Annotations["paddock.dev/checksum"]
	}
	control, compute := checksums("")
	for values, want := range map[string][2]bool{
		``: {false, false},
		`{config: {master: {sweep_interval: 1s}}}`: {true, false},
		`{auth: {apiKey: e2b_0123456789abcdef}}`:   {true, false},
		`{config: {cubelet: {max_sandboxes: 10}}}`: {false, true},
	} {
		a, b := checksums(values)
		equal(t, "restart of the control plane and the cubelets for "+values, [2]bool{a != control, b != compute}, want)
	}
}

func TestKeyRotationRestartsOnlyItsHolders(t *testing.T) {
	t.Parallel()
	const bundled = `mysql: {bundled: {enabled: true}}, redis: {bundled: {enabled: true}}`
	before := template(t, `{`+bundled+`}`)
	during := template(t, `{`+bundled+`, auth: {encryptionKey: new-0123456789abcdef0123456789abcdef, previousEncryptionKey: old-0123456789abcdef0123456789abcdef}}`)
	for role, holds := range map[string]bool{"master": true, "cloud": true, "proxy": false, "cubelet": false, "redis": false} {
		a, b := before.workload(t, role).Spec.Template, during.workload(t, role).Spec.Template
		equal(t, "restart of "+role, a.Metadata.Annotations["paddock.dev/checksum"] != b.Metadata.Annotations["paddock.dev/checksum"], holds)
		equal(t, "previous key in "+role, strings.Contains(fmt.Sprint(b), "PADDOCK_PREVIOUS_ENCRYPTION_KEY"), holds)
	}
	database := func(r release) string {
		return r.get(t, "StatefulSet/paddock-mysql").Spec.Template.Metadata.Annotations["paddock.dev/checksum"]
	}
	equal(t, "the database's checksum", database(during), database(before))
}

// Each run of Helm reports all problems of one kind, so the cases share runs.
func TestBadValuesAreRejectedByName(t *testing.T) {
	t.Parallel()
	for values, names := range map[string][]string{
		`{mastr: {}, master: {replicas: two}, image: {tag: 1.2}, proxy: {domain: "*.example.com"}, cubelet: {subnet: 10.0.0.0/8, dataDir: data, port: 0, nameServers: [dns]},
		  persistence: {size: 50}, mysql: {host: "db:3306"}, e2b: {resources: {limits: {memory: 1GB}}}, control: {podLabels: {app.kubernetes.io/name: x}}, tls: null}`: {
			"mastr", "/master/replicas", "/image/tag", "/proxy/domain", "/cubelet/subnet", "/cubelet/dataDir", "/cubelet/port", "/cubelet/nameServers/0",
			"/persistence/size", "/mysql/host", "/e2b/resources/limits/memory", "app.kubernetes.io/name", "'tls'",
		},
		`{mysql: {host: db, password: hunter2}, templatecenter: {replicas: 2}}`: {"templatecenter.replicas: several template centers cannot use an unshared volume"},
		`{master: {replicas: 2, externalUrl: "http://m"}, cloud: {replicas: 2}, templatecenter: {service: {type: LoadBalancer}}, ingress: {enabled: true},
		  persistence: {hostPath: /srv/p}, cubelet: {hostNetwork: false, dataDir: /etc, subnet: 10.231.1.0/16}, s3: {accessKey: hunter2}}`: {
			"master.replicas", "master.externalUrl", "cloud.replicas", "templatecenter.service.type", "ingress.enabled",
			"persistence.hostPath", "cubelet.hostNetwork", "cubelet.dataDir", "cubelet.subnet", "s3.bucket", "s3.secretKey",
		},
		`{auth: {apiKey: hunter2, hostToken: hunter2}, mysql: {host: db, password: CHANGE_ME}, redis: {url: "redis://:hunter2@r"}, tls: {caKey: hunter2},
		  config: {database: {password: hunter2}}, cluster: {networks: [10.0.0.0/8]}}`: {
			"auth.apiKey", "auth.hostToken", "mysql.password: is a placeholder", "redis.url", "tls.caKey", "config.database.password", "cubelet.subnet: 10.231.0.0/16 overlaps 10.0.0.0/8",
		},
		`{control: {enabled: false}, cubelet: {nameServers: [10.231.0.9]}}`: {"cubelet.masterUrl", "tls.caCert", "auth.joinToken", "overlaps 10.231.0.9"},
		`{config: {master: {listen: ":1"}}}`:                                {"config.master.listen"},
	} {
		_, err := helm(t, values, "template", "paddock")
		if err == nil {
			t.Errorf("accepted: %s", values)
			continue
		}
		for _, name := range names {
			if !strings.Contains(err.Error(), name) {
				t.Errorf("the error does not name %s: %v", name, err)
			}
		}
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the error shows a secret: %v", err)
		}
	}
}

func TestTokenRotationLeavesTheBundledServers(t *testing.T) {
	t.Parallel()
	const values = `tls: {enabled: false}, controller: {enabled: false}, mysql: {bundled: {enabled: true}}, redis: {bundled: {enabled: true}}`
	before := template(t, `{`+values+`}`)
	during := template(t, `{`+values+`, auth: {alternateHostToken: host-0123456789abcdef, alternateCallbackToken: callback-0123456789abcdef}}`)
	for role, tokens := range map[string]string{"master": "HOST CALLBACK", "templatecenter": "CALLBACK", "proxy": "HOST", "cubelet": "HOST", "redis": ""} {
		a, b := before.workload(t, role).Spec.Template, during.workload(t, role).Spec.Template
		equal(t, "restart of "+role, a.Metadata.Annotations["paddock.dev/checksum"] != b.Metadata.Annotations["paddock.dev/checksum"], tokens != "")
		for _, token := range []string{"HOST", "CALLBACK"} {
			equal(t, "alternate "+token+" token in "+role, strings.Contains(fmt.Sprint(b), "PADDOCK_ALTERNATE_"+token+"_TOKEN"), strings.Contains(tokens, token))
		}
	}
}
