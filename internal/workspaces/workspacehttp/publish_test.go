package workspacehttp

import (
	"net/url"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

// exercisePublish publishes a run that has delivered a bundle.
func exercisePublish(r *rig, run, project string) {
	var err error
	r.store.Vault, err = cloud.NewVault("key")
	check(r.t, err)
	u := r.admin
	login := object{"host": hostOf(r.t, u.get(project).expect(200).text("repositoryUrl")), "password": "token"}
	u.send("PUT", "/credentials/forge", login).expect(200, "allowPush=false")
	u.post(run+"/publish", "").expect(403, "code=push_not_allowed")
	u.send("PUT", "/credentials/forge", with(login, "allowPush", true)).expect(400, "code=invalid_input")
	u.send("PUT", "/credentials/forge", with(login, "forge", "svn")).expect(400, "code=invalid_input")
	u.send("PUT", "/credentials/forge", with(with(login, "forge", "forgejo"), "allowPush", true)).expect(200, "forge=gitea", "allowPush=true")
	u.post(run+"/publish", object{"credential": "other"}).expect(404)
	for range 2 {
		u.post(run+"/publish", "").expect(202, "publication.state=pending", "publication.branch=paddock/"+run[len(run)-8:])
	}
	u.send("DELETE", "/credentials/forge", "").expect(200)
}

func hostOf(t *testing.T, address string) string {
	u, err := url.Parse(address)
	check(t, err)
	return u.Host
}
