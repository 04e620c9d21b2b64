package defaults_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/egress/rig"
)

var siteAddress = probe{name: "address", script: "curl -fsm 10 http://" + rig.Address + ":8080"}

func (s sandbox) reaches(what string, want ...string) {
	s.t.Helper()
	s.equal(what, fmt.Sprint(s.can(byName(public), byName(secret), byAddress("8080"), siteAddress)), fmt.Sprint(want))
}

func checkOrder(w world) {
	s := w.create(template)
	s.equal("the privileges of a plain sandbox", fmt.Sprint(len(s.can(privileges...))), fmt.Sprint(len(privileges)))
	for flags, want := range map[string][]string{
		"--allow-out " + wildcard + " --deny-out " + secret:                              {public},
		"--allow-out " + public + " --deny-out " + wildcard + "," + subnet:               {public},
		"--allow-out " + public + "," + secret + " --deny-out " + secret:                 {public},
		"--allow-out " + wildcard + ":8080," + public + " --deny-out " + secret:          {public, "address"},
		"--allow-out " + subnet + " --deny-out " + rig.Address:                           {"port 8080"},
		"--allow-out " + rig.OtherAddress + " --deny-out " + subnet:                      {"port 8080"},
		"--allow-out " + anywhere + " --deny-out " + rig.OtherAddress:                    {public, secret, "address"},
		"--allow-out " + anywhere + " --deny-out " + anywhere:                            {},
		"--allow-internet-access --allow-out " + subnet + " --deny-out " + secret:        {public, "port 8080"},
		"--allow-internet-access --allow-out " + subnet + " --deny-out 198.51.100.2/31":  {},
		"--allow-internet-access --allow-out " + subnet + " --deny-out 198.51.100.64/26": {public, secret, "port 8080", "address"},
	} {
		s.do("update", "--allow-internet-access=false") // This forgets the addresses that it has resolved.
		s.do("update", strings.Fields(flags)...)
		s.reaches(flags, want...)
	}
}

// checkDenialsLast follows a create's denials through all that can happen to its policy.
func checkDenialsLast(w world) {
	id := w.newTemplate(&client.NetworkConfig{AllowOut: []string{secret, rig.OtherAddress}}, nil)
	w.create(id).reaches("the template's policy", secret, "port 8080")
	w.create(id, "--allow-internet-access=false").reaches("without the internet")
	w.create(id, "--deny-out", wildcard).reaches("with a wider name", "port 8080")

	s := w.create(id, "--deny-out", subnet, "--allow-out", public)
	s.reaches("with a denied network", public)
	s.do("update", "--add-allow-out", "other.invalid")
	s.do("pause")
	s.do("resume")
	s.reaches("after an update and a pause", public)
	w.own(s.do("clone")).reaches("a clone", public)
	w.create(s.do("snapshot"), "--allow-out", rig.OtherAddress).reaches("a copy that allows more", "port 8080")
	s.do("update", "--add-allow-out", subnet)
	s.reaches("once the network is allowed", public, secret, "port 8080", "address")
}

func checkConflicts(w world) {
	id := w.newTemplate(nil, &client.ContainerOverride{
		Resources: &client.ResourceSpec{Mem: "256Mi"},
		Security:  &client.SecurityContext{RunAsUser: &client.IntValue{Value: 1000}, Capabilities: &client.Capabilities{Drop: []string{"CHOWN"}}},
	})
	w.refuses("the template drops it", "sandbox", "create", id, "--cap-add", "chown")
	w.refuses("--max-memory", "sandbox", "create", id, "--memory", "128Mi")
	asRoot := client.Container{Security: &client.SecurityContext{RunAsUsername: "root"}}
	_, err := w.Master.CreateSandbox(w.t.Context(), client.SandboxCreateRequest{TemplateID: id, Containers: []client.Container{asRoot}})
	if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != "invalid_input" {
		w.t.Errorf("a create as root from a template with another user: %v", err)
	}
	s := w.create(id, "--cap-drop", "ALL", "--cap-add", "KILL", "--memory", "256Mi")
	w.equal("the user", s.do("exec", "--", "busybox", "id", "-u"), "1000")
	w.equal("the capabilities", s.shell("busybox awk '/CapBnd/ {print $2}' /proc/self/status"), "0000000000000020")
}

func checkReuse(w world) {
	w.Must("volume", "create", "work", "--size", "32Mi")
	s := w.create(template, "--name", "dev", "--allow-internet-access", "--secure=false")
	s.do("pause")
	for _, flags := range []string{
		"--allow-internet-access=false", "--allow-out " + public, "--deny-out " + secret, "--no-public-traffic", "--secure", "--dns 192.0.2.1",
		"--read-only", "--no-new-privs", "--cap-drop ALL", "--driver oci", "--volume work:/work", "--replay work", "--mount /srv:/srv:ro",
	} {
		w.refuses("cannot be reused", append([]string{"sandbox", "create", template, "--name", "dev", "--reuse"}, strings.Fields(flags)...)...)
	}
	locked := w.create(template, "--read-only").do("snapshot")
	w.refuses("cannot be reused", "sandbox", "create", locked, "--name", "dev", "--reuse")
	copied := w.create(locked, "--name", "copy", "--timeout", "1h")
	w.equal("a reuse of a copy", w.create(locked, "--name", "copy", "--reuse").id, copied.id)
	w.refuses("its timeout", "sandbox", "create", locked, "--name", "copy", "--reuse", "--timeout", "never")
	w.refuses("its timeout", "sandbox", "create", locked, "--name", "copy", "--reuse", "--on-timeout", "pause")
	w.equal("the status after the refusals", s.info().Status, client.SandboxPaused)
	w.equal("a reuse that states nothing", w.create(template, "--name", "dev", "--reuse", "--memory", "300Mi").id, s.id)
	w.equal("a reuse that states its policy", w.create(template, "--name", "dev", "--reuse", "--allow-internet-access").id, s.id)
}

func checkUnknownFields(w world) {
	s := w.create(template)
	call := func(route, fields string) string {
		method, path, _ := strings.Cut(route, " ")
		r, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+w.Getenv("PADDOCK_MASTER_LISTEN")+path, strings.NewReader("{"+fields+"}"))
		w.Check(err)
		r.Header.Set("X-API-Key", w.APIKey)
		response, err := http.DefaultClient.Do(r)
		w.Check(err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		w.Check(err)
		return fmt.Sprint(response.StatusCode, " ", string(body))
	}
	own, from := `"sandbox_id": "`+s.id+`", `, `"template_id": "`+template+`", `
	mount := from + `"containers": [{"volume_mounts": [{"host_path": "/srv", "container_path": "/srv", `
	for _, c := range [][3]string{
		{"POST /cube/sandbox", from + `"onTimeout": "pause"`, "onTimeout"},
		{"POST /cube/sandbox", from + `"auto_pause": true`, "auto_pause"},
		{"POST /cube/sandbox", from + `"containers": [{"syscalls": [{"names": ["ptrace"]}]}]`, "syscalls"},
		{"POST /cube/sandbox", mount + `"sub_path": "one"}]}]`, "sub_path"},
		{"POST /cube/sandbox/batch", `"requests": [{` + from + `"readonly": true}]`, "readonly"},
		{"POST /cube/sandbox/clone", own + `"copies": 2`, "copies"},
		{"POST /cube/sandbox/timeout", own + `"seconds": 60`, "seconds"},
		{"POST /cube/sandbox/exec", own + `"command": ["true"], "username": "nobody"`, "username"},
		{"POST /cube/template/from-image", `"source_image_ref": "` + w.image + `", "ports": [80]`, "ports"},
		{"POST /cube/template/redo", from + `"dryRun": true`, "dryRun"},
		{"DELETE /cube/sandbox", own + `"dry_run": true`, "dry_run"},
	} {
		if got := call(c[0], c[1]); !strings.HasPrefix(got, "400") || !strings.Contains(got, c[2]) {
			w.t.Errorf("%s with %s: %s", c[0], c[2], got)
		}
	}
	w.equal("the status", s.info().Status, client.SandboxRunning)
	harmless := from + `"network_type": "tap", "auto_pause": false, "containers": [{"id": "a", "image": {"image": "x"}, "sysctls": null}]`
	for _, c := range [][2]string{{"POST /cube/sandbox/preview", harmless}, {"DELETE /cube/sandbox", own + `"sync": true, "instance_type": "cubebox"`}} {
		if got := call(c[0], c[1]); !strings.HasPrefix(got, "200") {
			w.t.Errorf("%s with CubeSandbox's fields: %s", c[0], got)
		}
	}
}

func checkDenialsOutlast(w world) {
	denials := func(s sandbox) string { return strings.Join(s.info().Network.DenyOut, " ") }
	s := w.create(template, "--allow-internet-access", "--deny-out", "a.example.test")
	s.do("update", "--allow-out", "*.example.test")
	w.equal("after an update", denials(s), "a.example.test")
	snapshot := s.do("snapshot")
	w.equal("in a copy with the internet", denials(w.create(snapshot, "--allow-internet-access")), "a.example.test")
	w.equal("in a copy with its own denial", denials(w.create(snapshot, "--deny-out", "b.example.test")), "a.example.test b.example.test")
	s.do("update", "--allow-out", "*.example.test", "--deny-out=")
	w.equal("after they were cleared", denials(s), "")
}
