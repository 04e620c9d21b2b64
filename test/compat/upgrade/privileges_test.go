package upgrade

import (
	"encoding/json"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/service"
)

// addIgnoredPrivileges saves a sandbox whose --read-only the release has ignored, because its template names a user.
// Its programs rely on the privileges that they really have.
func addIgnoredPrivileges(in *installation) func() {
	var build client.JobResponse
	check(in.t, json.Unmarshal([]byte(in.call(http.MethodPost, in.master+roleapi.PathFromImage, `{"alias": "with-user",
		"source_image_ref": "`+service.GitImage(in.t, service.Registry(in.t))+`", "writable_layer_size": "32Mi",
		"container_overrides": {"resources": {"mem": "128Mi"}, "security_context": {"run_as_username": "root"}}}`)), &build))
	in.run("tpl", "watch", build.Job.JobID)
	id := in.run("sandbox", "create", "with-user", "--read-only", "--cap-drop", "ALL")
	in.shell(id, "echo before >/etc/note")
	snapshot := in.run("sandbox", "snapshot", id)
	in.run("sandbox", "pause", id)

	return func() {
		in.run("sandbox", "resume", id)
		copied := in.run("sandbox", "create", snapshot)
		for _, id := range []string{id, copied} {
			in.want("a write to the root", in.shell(id, "echo after >>/etc/note && { read a; read b; echo $a $b; } </etc/note"), "before after")
		}
		in.run("sandbox", "delete", id, copied)
		in.run("snapshot", "delete", snapshot)
		in.run("tpl", "delete", "with-user")
	}
}
