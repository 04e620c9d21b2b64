package builds

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
)

func TestBuilds(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	for _, c := range []struct {
		name string
		test func(*testing.T, rig)
	}{
		{"files", testFiles},
		{"cache", testCache},
		{"damaged cache", testDamagedCache},
		{"stages", testStages},
		{"bind mounts", testBindMounts},
		{"settings", testSettings},
		{"secrets", testSecrets},
		{"failure", testFailure},
		{"cancel", testCancel},
		{"quota", testQuota},
		{"template as base", testTemplateBase}, // its new image starts the sweep that the deleted tenant needs
		{"chunks", testChunks},
	} {
		t.Run(c.name, func(t *testing.T) { c.test(t, r.in(t)) })
	}
	r.checkReleased()
	r.Eventually("the removal of the deleted tenant's images", func() bool { return len(r.images()) == 4 })
	list, err := r.Master.ListTemplates(t.Context(), client.TemplateQuery{})
	r.check(err)
	if i := slices.IndexFunc(list, func(d client.Template) bool { return strings.HasPrefix(d.ImageInfo, "build://sandbox") }); i >= 0 {
		t.Errorf("the list shows the template of build sandboxes: %+v", list[i])
	}
}

func testFiles(t *testing.T, r rig) {
	req := r.request(`FROM IMAGE
RUN echo 'app:x:1000:1001::/home/app:/bin/sh' >>/etc/passwd && mkdir -p /old/sub /real /kept && touch /old/sub/f /kept/f /flip && ln -s real /link
COPY --chown=app --chmod=600 a.txt /link/
RUN rm -r /old /flip /bin/touch && mkdir /flip && mv /kept /moved && ln /real/a.txt /hard && chmod 4755 /moved/f; sleep 600 &
RUN ! ps | grep '[s]leep' && echo broken >/etc/resolv.conf && rm /etc/hosts && echo x >/dev/shm/x && ls -A /tmp >/tmp-list
RUN --mount=type=cache,target=/var/cache/x grep localhost /etc/hosts && echo kept >/var/cache/x/f
RUN --mount=type=cache,target=/var/cache/x cp /var/cache/x/f /from-cache
ENV GREETING=hello
ARG WHO=world
USER app
WORKDIR /home/app
RUN <<EOF
#!/bin/sh
echo "$GREETING $WHO $(id -u):$(id -g) $PWD $HOME" >/tmp/script
echo to stdout >/dev/stdout
EOF
RUN ["/bin/sh", "-c", "cat /real/a.txt >/tmp/exec"]
FROM IMAGE
COPY --from=0 / /all
`)
	req.Build.Context = r.upload(map[string]string{"a.txt": "a\n"})
	o := r.build(req)
	if o.sandboxes() != 1 || !strings.Contains(o.log, "\n  to stdout\n") {
		t.Errorf("want one sandbox and the command's output:\n%s", o.log)
	}
	r.expect(o, `cd /all; find . ! -path './bin/*' | sort; test ! -e bin/touch; stat -c '%n %u:%g %a %h' hard moved/f; cat tmp-list from-cache tmp/script tmp/exec`,
		strings.ReplaceAll(". ./bin ./etc ./etc/passwd ./flip ./from-cache ./hard ./home ./home/app ./link ./moved ./moved/f ./real ./real/a.txt ./root ./tmp ./tmp-list ./tmp/exec ./tmp/script ", " ", "\n")+
			"hard 1000:1001 600 2\nmoved/f 0:0 4755 1\nkept\nhello world 1000:1001 /home/app /home/app\na\n")
}

func testCache(t *testing.T, r rig) {
	build := func(r rig, first, last string, noCache bool) outcome {
		req := r.request("FROM IMAGE\nRUN cat /proc/sys/kernel/random/uuid >/one\nCOPY first /\nRUN cat /one /first >/two\nCOPY last /\n")
		req.Build.Context, req.Build.NoCache = r.upload(map[string]string{"first": first, "last": last}), noCache
		return r.build(req)
	}
	want := func(what string, o outcome, cached, sandboxes int) {
		t.Helper()
		if o.cached() != cached || o.sandboxes() != sandboxes {
			t.Errorf("%s: want %d cached steps and %d sandboxes:\n%s", what, cached, sandboxes, o.log)
		}
	}
	cold := build(r, "1", "1", false)
	want("cold", cold, 0, 1)
	same := build(r, "1", "1", false)
	if want("unchanged", same, 2, 0); same.ArtifactID != cold.ArtifactID {
		t.Errorf("an unchanged build made artifact %s, not %s", same.ArtifactID, cold.ArtifactID)
	}
	last := build(r, "1", "2", false)
	if want("last COPY changed", last, 2, 0); strings.Contains(last.log, "read layer") {
		t.Errorf("the base was pulled again:\n%s", last.log)
	}
	want("first COPY changed", build(r, "2", "2", false), 1, 1)
	want("no cache", build(r, "2", "2", true), 0, 1)
	// The second RUN with these files is cached, but on top of a result that has been replaced.
	mixed := build(r, "1", "1", false)
	want("after no cache", mixed, 1, 1)
	r.expect(mixed, `test "$(cat /one /first)" = "$(cat /two)"`, "")
	want("another tenant", build(r.tenant("other", client.TenantQuota{}), "1", "1", false), 0, 1)
}

// A layer that was verified a moment ago is not hashed again, unless its file has changed.
func testDamagedCache(t *testing.T, r rig) {
	const text = "content of a cached layer"
	build := func(last string) outcome {
		return r.build(r.request("FROM IMAGE AS a\nCOPY <<EOF /f\n" + text + "\nEOF\nFROM IMAGE\nCOPY --from=a /f /\nWORKDIR /" + last + "\n"))
	}
	build("stored")
	build("verified")
	damaged := 0
	r.check(filepath.WalkDir(r.DataDir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !strings.HasPrefix(e.Name(), "upload-") {
			return nil //nolint:nilerr // files come and go
		}
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte(text)) {
			damaged++
			return os.WriteFile(name, bytes.Replace(data, []byte("content"), []byte("damaged"), 1), 0o600)
		}
		return nil
	}))
	o := build("damaged")
	if r.expect(o, "cat /f", text+"\n"); damaged != 1 || !strings.Contains(o.log, "starting over") {
		t.Errorf("want one damaged layer, not %d, and a second attempt:\n%s", damaged, o.log)
	}
}

func testStages(t *testing.T, r rig) {
	req := r.request(`FROM IMAGE AS base
RUN echo base >/base
FROM base AS tool
RUN mkdir /out && echo tool >/out/tool && chown 5:6 /out/tool && rm /base
FROM base AS unused
RUN exit 1
FROM base
COPY --from=tool /out/t* /opt/
RUN cat /base /opt/tool >/both
`)
	r.expect(r.build(req), "cat /both; stat -c %u:%g /opt/tool; test ! -e /out", "base\ntool\n5:6\n")
	if again := r.build(req); again.cached() != 4 || again.sandboxes() != 0 {
		t.Errorf("want every step cached:\n%s", again.log)
	}
}

func testSettings(t *testing.T, r rig) {
	req := r.request("FROM IMAGE\nEXPOSE 8080 53/udp\nHEALTHCHECK CMD test -f /tmp/up\nENTRYPOINT [\"/bin/sh\", \"-c\"]\nCMD [\"sleep 0.3; echo cmd >/tmp/up\"]\n")
	req.RequestID = "settings"
	o := r.build(req)
	r.expect(o, "cat /tmp/up", "cmd\n")
	d, err := r.api.GetTemplateWithRequest(t.Context(), o.TemplateID)
	r.check(err)
	if text, _ := json.Marshal(d); bytes.Contains(text, []byte(`"exposed_ports"`)) || o.sandboxes() != 0 {
		t.Errorf("want no exposed port and no build sandbox: %s\n%s", text, o.log)
	}
	if again := r.submit(req); again.JobID != o.JobID {
		t.Errorf("a repeated request made job %s, not %s", again.JobID, o.JobID)
	}
	req.RequestID, req.Build.StartCommand, req.Build.ReadyCommand = "", "sleep 0.3; echo start >/tmp/started", "test -s /tmp/started"
	r.expect(r.build(req), "cat /tmp/started; test ! -e /tmp/up", "start\n")
}

// The parent's files are in the sandbox's image, so changes to them are changes to its lower layer.
func testTemplateBase(t *testing.T, r rig) {
	req := r.request(`FROM IMAGE
ENV A=1
RUN mkdir -p /t/a/b /t/c/d /t/e/f /t/g/h /t/i/j && for d in /t/*/*; do echo 1 >$d/x; touch $d/y; done
CMD touch /dev/shm/started
`)
	req.Alias = "parent"
	r.build(req)
	const steps = `FROM parent
RUN test ! -e /dev/shm/started && test ! -e /lost+found && rm /t/a/b/x && echo $A >>/t/c/d/x && mv /t/e /t/moved && rm -r /t/g && ln -s i /t/g
RUN rm /t/g /t/moved/f/y && mkdir -p /t/g/j && chmod 700 /t/i/j/y && echo 2 >>/t/c/d/y && echo 3 >>/t/moved/f/x
`
	const show = `cd /t; find . -type f | sort; cat c/d/* moved/f/x; stat -c %a i/j/y`
	const want = "./a/b/y\n./c/d/x\n./c/d/y\n./i/j/x\n./i/j/y\n./moved/f/x\n1\n1\n2\n1\n3\n700\n"
	o := r.build(r.request(steps))
	if r.expect(o, show, want); strings.Contains(o.log, "making an image") {
		t.Errorf("want the parent's artifact reused:\n%s", o.log)
	}
	// A new sandbox extracts the cached layers, with their deletions.
	o = r.build(r.request(steps + "RUN (" + show + ") >/seen\n"))
	if r.expect(o, "cat /seen", want); o.cached() != 2 {
		t.Errorf("want two cached steps:\n%s", o.log)
	}
	r.fail(r.request("FROM template://parnet\n"), "template_not_found", `did you mean the template "parent"?`)
	stranger := r.tenant("stranger", client.TenantQuota{})
	for _, name := range []string{"parent", "parnet"} {
		stranger.fail(r.request("FROM template://"+name+"\n"), "template_not_found", "line 1: template ")
	}
}

func testSecrets(t *testing.T, r rig) {
	secret := "s3cret-" + rand.Text()
	req := r.request(`FROM IMAGE
RUN mkdir /app && echo original >/app/rc
RUN --mount=type=secret,id=token,required --mount=type=secret,id=token,target=/app/rc --mount=type=secret,id=token,env=TOKEN \
  echo "file $(cat /run/secrets/token) env $TOKEN" && wc -c </app/rc >/length && cp -a /app /copy
RUN test -z "$TOKEN" && test ! -e /run
`)
	if o := r.fail(req, "build_step_failed", "line 3: ", `"token"`); o.sandboxes() != 0 {
		t.Errorf("a step ran although a secret was missing:\n%s", o.log)
	}
	req.Secrets = map[string][]byte{"token": []byte(secret)}
	o := r.build(req)
	if !strings.Contains(o.log, "\n  file **** env ****\n") {
		t.Errorf("want the secret redacted:\n%s", o.log)
	}
	r.expect(o, "cat /length /app/rc; test ! -e /run/secrets", "33\noriginal\n")
	req.Secrets["token"] = []byte("another")
	if again := r.build(req); again.cached() != 3 {
		t.Errorf("the secret's value changed a cache key:\n%s", again.log)
	}
	// The sandbox of a failed step is open to the tenant's members, but without the step's secrets.
	member := r.tenant("debugger", client.TenantQuota{})
	req = r.request("FROM IMAGE\nRUN --mount=type=secret,id=token --mount=type=secret,id=token,env=TOKEN sleep 600 & test -s /run/secrets/token && exit 3\n")
	req.Secrets, req.Build.DebugSeconds = map[string][]byte{"token": []byte(secret)}, 900
	kept := member.onlySandbox(member.fail(req, "build_step_failed", "status 3").Job)
	if got := member.sh(kept, "test ! -e /run/secrets; find /dev/shm -type f; env; cat /proc/*/environ || true"); strings.Contains(got, secret) || strings.Contains(got, "/dev/shm/") {
		t.Errorf("the kept sandbox has the secret: %q", got)
	}
	r.check(member.api.DeleteSandbox(t.Context(), kept))
	// The database, the logs, the cached layers and the artifacts.
	r.check(filepath.WalkDir(r.Dir, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil //nolint:nilerr // files come and go
		}
		if info, err := e.Info(); err == nil && info.Size() < 64<<20 {
			if data, _ := os.ReadFile(name); bytes.Contains(data, []byte(secret)) {
				t.Errorf("%s has the secret", name)
			}
		}
		return nil
	}))
}

func testFailure(t *testing.T, r rig) {
	req := r.request("FROM IMAGE\nENV A=b\nWORKDIR /work\nRUN seq 1500; echo half >done; printf '\\033[31mlast words\\n' >&2; exit 3\nRUN echo unreached\n")
	o := r.fail(req, "build_step_failed", "line 4: RUN seq", "status 3", "1500 | last words")
	if !strings.Contains(o.log, "  1000\n  [481 lines omitted]\n") || len(r.sandboxesOf(o.Job)) != 0 {
		t.Errorf("want bounded output and no sandbox:\n%s", o.log)
	}
	redo, err := r.api.RedoTemplate(t.Context(), client.RedoRequest{TemplateID: o.TemplateID})
	r.check(err)
	if again := r.wait(redo.Job); !strings.Contains(again.ErrorMessage, "status 3") {
		t.Errorf("a redo did not run the step again: %s", again.ErrorMessage)
	}

	req.Build.DebugSeconds = 900
	o = r.fail(req, "build_step_failed", "kept for debugging")
	kept := r.sandboxesOf(o.Job)
	if len(kept) != 1 || kept[0].Timeout != 900 || kept[0].Driver != "runsc" || !strings.Contains(o.ErrorMessage, kept[0].SandboxID) {
		t.Fatalf("want one gVisor sandbox with a timeout, named in %q: %+v", o.ErrorMessage, kept)
	}
	if n := kept[0].Network; n == nil || n.AllowInternetAccess == nil || !*n.AllowInternetAccess {
		t.Errorf("want internet access by default: %+v", n)
	}
	if got := r.sh(kept[0].SandboxID, "echo $A; cat done"); got != "b\nhalf\n" {
		t.Errorf("the kept sandbox printed %q", got)
	}
	r.check(r.api.DeleteSandbox(t.Context(), kept[0].SandboxID))

	r.fail(r.request("FROM IMAGE\nRUN [\"/missing\"]\n"), "build_step_failed", "line 2: ", "not found")
	req = r.request("FROM IMAGE\nRUN cat /dev/zero >/big\n")
	req.Build.Disk = "16Mi"
	r.fail(req, "build_step_failed", "No space left")
}

func testCancel(t *testing.T, r rig) {
	req := r.request("FROM IMAGE\nRUN echo waiting; sleep 600\n")
	req.Build.Network = &client.NetworkConfig{AllowInternetAccess: new(false), AllowOut: []string{"10.9.9.9"}}
	j := r.submit(req)
	r.awaitLine(j, "waiting", 1)
	if s := r.sandboxesOf(j); len(s) != 1 || *s[0].Network.AllowInternetAccess {
		t.Errorf("want one sandbox without internet access: %+v", s)
	}
	if now, err := r.api.GetJob(t.Context(), j.JobID); err != nil || now.Phase != "RUNNING_STEPS" || now.Progress <= 5 {
		t.Errorf("want progress within the steps: %+v, %v", now, err)
	}
	_, err := r.api.CancelJob(t.Context(), j.JobID)
	r.check(err)
	r.checkReleased()
	if o := r.wait(j); o.ErrorCode != "build_cancelled" {
		t.Errorf("the job ended with %q", o.ErrorCode)
	}
}

func testQuota(t *testing.T, r rig) {
	r = r.tenant("small", client.TenantQuota{Sandboxes: 1, MemoryBytes: 256 << 20})
	req := r.request("FROM IMAGE AS a\nRUN touch /a\nFROM IMAGE\nCOPY --from=a /a /\nRUN touch /b\n")
	req.Build.Memory = "512Mi"
	r.fail(req, "quota_exceeded", "line 2: ")
	req.Build.Memory = "256Mi"
	private := req
	private.Build.Network = &client.NetworkConfig{AllowOut: []string{"10.9.9.9"}}
	if _, err := r.api.BuildTemplate(t.Context(), private); err == nil || !strings.Contains(err.Error(), "private_networks") {
		t.Errorf("a tenant without the grant opened a private network: %v", err)
	}
	o := r.build(req) // the stages need one sandbox at a time

	// The image of its sandboxes does not keep a tenant from being deleted.
	_, err := r.api.DeleteTemplateWithOptions(t.Context(), client.TemplateDeleteRequest{TemplateID: o.TemplateID, Sync: true})
	r.check(err)
	r.Must("tenant", "delete", "small")
}

func testChunks(t *testing.T, r rig) {
	build := func(last string) (fetched, size float64) {
		const series = `paddock_artifact_bytes_total{direction="served"}`
		center := r.Getenv("CUBE_TEMPLATE_CENTER_LISTEN")
		req := r.request("FROM IMAGE\nRUN head -c 24000000 /dev/urandom >/big\nCOPY last /\n")
		req.Build.Context = r.upload(map[string]string{"last": last})
		before := r.Metric(center, series)
		o := r.build(req)
		return r.Metric(center, series) - before, float64(o.Artifact.Ext4SizeBytes)
	}
	if fetched, _ := build("1"); fetched < 24e6 {
		t.Fatalf("the host fetched only %.0f bytes of a new template", fetched)
	}
	if fetched, size := build(strings.Repeat("longer", 3000)); fetched > size/4 {
		t.Errorf("the host fetched %.0f of %.0f bytes after the last COPY changed", fetched, size)
	}
}

func TestBuildSurvivesCrashes(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	j := r.submit(r.request("FROM IMAGE\nRUN echo first >/first\nRUN echo waiting; until test -e /dev/shm/go; do sleep 0.05; done\n"))
	r.awaitLine(j, "waiting", 1)
	r.Spawn("up", "up")
	r.WaitReady()
	r.awaitLine(j, "waiting", 2)

	// The builder that took over has replaced the first sandbox. Now it loses its own.
	r.check(r.api.DeleteSandbox(t.Context(), r.onlySandbox(j)))
	r.awaitLine(j, "waiting", 3)
	r.release(j)
	o := r.succeed(j)
	if o.cached() != 2 {
		t.Errorf("want the finished step cached in both later attempts:\n%s", o.log)
	}
	r.expect(o, "cat /first", "first\n")
	r.checkReleased()
}
