package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// A pool is of use only if it was started with what a create will ask for.
func TestAHostIsToldWhatToKeepWarm(t *testing.T) {
	t.Parallel()
	r, h := lively(t, sqlite(t))
	r.template(alias("strict"), func(q *client.FromImageRequest) {
		q.Overrides = &client.ContainerOverride{Security: &client.SecurityContext{NoNewPrivs: true}}
	})
	_, err := r.api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box"})
	must(t, err)
	var want roleapi.WarmTemplate
	h.set(func(h *fakeHost) {
		q := h.created[len(h.created)-1]
		want = roleapi.WarmTemplate{
			Name: "box", TemplateID: q.GetTemplateId(), ArtifactID: q.GetArtifactId(), Driver: q.GetDriver(), HostGuest: q.GetHostGuest(),
			WritableBytes: q.GetWritableBytes(), OpenFiles: q.GetOpenFiles(), MemBytes: q.GetResources().GetMemBytes(), MilliCPU: q.GetResources().GetMilliCpu(),
		}
	})
	h.hush()
	report := roleapi.HostStatusRequest{Ready: true, Revision: h.next(), KeepWarm: []string{"box", "missing", "strict"}}
	answer, err := h.tell.Exchange(t.Context(), h.id, report)
	must(t, err)
	if got := answer.Warm; len(got) != 3 || got[0] != want || got[1].Refused == "" || got[2].Refused == "" {
		t.Errorf("%+v, want %+v and two refusals", got, want)
	}
}

// The artifact stays on the host, so nothing else would end the pool.
func TestAHostIsToldOfWarmTemplatesThatWereDeleted(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	h := r.host(0, plenty)
	kept, deleted := r.template(), r.template(func(q *client.FromImageRequest) { q.ExposedPorts = []int{81} })
	if kept.ArtifactID != deleted.ArtifactID || kept.TemplateID == deleted.TemplateID {
		t.Fatalf("want two templates with one artifact: %+v, %+v", kept, deleted)
	}
	_, err := r.api.DeleteTemplateWithOptions(t.Context(), client.TemplateDeleteRequest{TemplateID: deleted.TemplateID})
	must(t, err)
	h.hush()
	answer, err := h.tell.Exchange(t.Context(), h.id, roleapi.HostStatusRequest{Ready: true, Revision: h.next(), Warm: map[string]int{kept.TemplateID: 1, deleted.TemplateID: 2}})
	must(t, err)
	if got := answer.DeletedTemplates; len(got) != 1 || got[0] != deleted.TemplateID {
		t.Errorf("got %q, want %s", got, deleted.TemplateID)
	}
}
