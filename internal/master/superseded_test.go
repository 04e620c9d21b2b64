package master_test

import (
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestSupersededTemplatesExpire(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r := newRig(t, dsn, func(c *config.Config) { c.Master.SupersededRetention = 24 * time.Hour })
		r.start()
		r.host(0, plenty)
		build := func() string { return r.template(alias("app")).TemplateID }
		tag := func(id, tag string) {
			must(t, r.api.TagTemplate(t.Context(), client.TagRequest{TemplateID: id, Name: "app", Tags: []string{tag}}))
		}
		awaitDelete := func(id string) {
			testkit.Eventually(t, "the delete of "+id, func() bool { return len(r.jobs(id)) == 0 })
		}
		inUse := build()
		box, err := r.create("app")
		must(t, err)
		neverNamed, tagged, untagged, young, lostTag := r.template().TemplateID, build(), build(), build(), build()
		tag(lostTag, "stable")
		lostAlias, current := build(), build()
		tag(tagged, "stable")
		tag(untagged, "old")
		must(t, r.api.UntagTemplate(t.Context(), "app", "old"))

		r.execSQL(`UPDATE definition SET superseded_us = 1 WHERE superseded_us > 0 AND id <> '` + young + `'`)
		awaitDelete(lostTag)
		awaitDelete(lostAlias)
		r.awaitCollectorAudit("template.delete", lostAlias)
		for i, id := range []string{inUse, neverNamed, tagged, untagged, young, current} {
			if got := r.shown(id); got.Status != client.StatusReady {
				t.Errorf("template %d is %s", i, got.Status)
			}
		}
		must(t, r.api.DeleteSandbox(t.Context(), box.SandboxID))
		awaitDelete(inUse)
	})
}
