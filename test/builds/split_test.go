package builds

import (
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestSplitRolesOnMariaDBAndS3(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	r := start(t, cluster.Options{Roles: cluster.SplitRoles, Database: cluster.MariaDB, Env: service.S3(t).Env()})
	t.Run("stages", func(t *testing.T) { testStages(t, r.in(t)) })
	t.Run("quota", func(t *testing.T) { testQuota(t, r.in(t)) })
	t.Run("template as base", func(t *testing.T) { testTemplateBase(t, r.in(t)) })
	t.Run("large layer", func(t *testing.T) { testLargeLayer(t, r.in(t)) })
	for _, role := range []string{"master", "templatecenter", "cubelet"} {
		t.Run("kill "+role, func(t *testing.T) { testKill(t, r.in(t), role) })
	}
	t.Run("image limit", func(t *testing.T) { testImageLimit(t, r.in(t)) })
	r.checkReleased()
}

// A large cached layer becomes part of the next sandbox's image, so it needs no space there.
func testLargeLayer(t *testing.T, r rig) {
	const first = "FROM IMAGE\nRUN cat /bin/busybox >/big && for i in 1 2 3 4 5; do cat /big /big >/next; mv /next /big; done && rm /bin/seq\n"
	r.build(r.request(first))
	for i, made := range []bool{true, false} {
		o := r.build(r.request(first + fmt.Sprintf("RUN test -s /big && test ! -e /bin/seq && echo %d\n", i)))
		if strings.Contains(o.log, "making an image") != made || o.cached() != 1 {
			t.Errorf("build %d: want one cached step, and a new image only the first time:\n%s", i, o.log)
		}
	}
}

func testKill(t *testing.T, r rig, role string) {
	j := r.submit(r.request("FROM IMAGE\nRUN echo " + role + " >/first\nRUN echo waiting; until test -e /dev/shm/go; do sleep 0.05; done\n"))
	r.awaitLine(j, "waiting", 1)
	r.Spawn(role, role)
	r.WaitReady()
	r.awaitLine(j, "waiting", 2)
	r.release(j)
	if o := r.succeed(j); o.cached() != 1 {
		t.Errorf("want the finished step cached in the second attempt:\n%s", o.log)
	}
	r.checkReleased()
}

func testImageLimit(t *testing.T, r rig) {
	const limit = 8
	r = r.tenant("many", client.TenantQuota{})
	for i := range limit + 1 {
		parent := r.build(r.request(fmt.Sprintf("FROM IMAGE\nCOPY <<EOF /n\n%d\nEOF\n", i)))
		r.build(r.request("FROM " + parent.TemplateID + "\nRUN cat /n\n"))
	}
	r.Eventually("the removal of the oldest image", func() bool {
		list, err := r.api.ListTemplates(t.Context(), client.TemplateQuery{Image: "build://sandbox"})
		return err == nil && len(list) == limit
	})
}

// The outage outlasts the builder's lease, and only the builder still has the secret.
func TestBuildWithASecretSurvivesADatabaseRestart(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	db := service.OwnMariaDB(t)
	r := start(t, cluster.Options{Roles: cluster.SplitRoles, Env: []string{"PADDOCK_DATABASE_DSN=" + db.DSN}})
	req := r.request("FROM IMAGE\nRUN --mount=type=secret,id=token echo waiting; until test -e /dev/shm/go; do sleep 0.2; done; test -s /run/secrets/token\n")
	req.Secrets = map[string][]byte{"token": []byte("s3cret")}
	j := r.submit(req)
	r.awaitLine(j, "waiting", 1)
	db.Kill(t)
	r.Eventually("the end of the attempt", func() bool {
		return r.Metric(r.Getenv("CUBE_TEMPLATE_CENTER_LISTEN"), `paddock_build_seconds_count{outcome="stale_controller"}`) == 1
	})
	db.Start(t)
	r.WaitReady()
	r.awaitLine(j, "waiting", 2)
	r.release(j)
	r.succeed(j)
	r.checkReleased()
}
