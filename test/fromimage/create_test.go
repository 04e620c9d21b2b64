package fromimage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestPrivateImage(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	r.push("app:1", "one")
	req := r.privateRequest("app:1")

	r.hold.Store(true)
	progress, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	r.Check(err)
	defer progress.Close()
	var id strings.Builder
	cmd := r.Command("sandbox", "create", "--image", req.Image, "--registry-username", "ann", "--registry-password-stdin", "--cpu", "500m", "--memory", "200Mi", "--disk", "48Mi")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(password+"\n"), &id, progress
	r.Check(cmd.Start())
	r.Eventually("the CLI's progress", func() bool {
		text, _ := os.ReadFile(progress.Name())
		return strings.Contains(string(text), "building "+req.Image) && strings.Contains(string(text), "% ")
	})
	impatient := req
	impatient.Wait = 1
	r.refused(r.Master, impatient, fault.WaitExpired)
	r.release()
	r.Check(cmd.Wait())
	var s *client.Sandbox
	r.Eventually("the exit of CMD", func() bool {
		s, err = r.Master.GetSandbox(t.Context(), strings.TrimSpace(id.String()))
		return err == nil && s.StartExit != nil
	})
	if s.MilliCPU != 500 || s.MemBytes != 200<<20 || s.DiskBytes != 48<<20 {
		t.Errorf("the sandbox has another size: %+v", s)
	}
	r.Check(r.finish(s.SandboxID, "one"))

	acme, rival := r.tenant("acme"), r.tenant("rival")
	own := r.create(acme, req)
	wrong := req
	wrong.RegistryPassword = "guess"
	for _, api := range []*client.Client{rival, acme} {
		for _, req := range []client.SandboxCreateRequest{request(req.Image), wrong, request(r.templates("")[0].ImageInfo)} {
			r.refused(api, req, fault.ImageDenied)
		}
	}
	r.refused(rival, client.SandboxCreateRequest{TemplateID: own.TemplateID}, fault.TemplateNotFound)
	if list := r.templates(""); len(list) != 2 || list[0].ArtifactID == list[1].ArtifactID {
		t.Errorf("want a template and an artifact for each of two tenants: %+v", list)
	}
	req.Wait = 0
	_, err = acme.CreateSandboxes(t.Context(), client.SandboxBatchRequest{Requests: []client.SandboxCreateRequest{req}})
	r.Check(err)

	files, _ := filepath.Glob(strings.TrimPrefix(r.Getenv("PADDOCK_DATABASE_DSN"), "sqlite:") + "*")
	var stored []byte
	for _, file := range files {
		content, _ := os.ReadFile(file) // some are directories
		stored = append(stored, content...)
	}
	if !strings.Contains(string(stored), req.Image) || strings.Contains(string(stored)+r.Process("up").Output(), password) {
		t.Error("the database lacks the image, or it or the log has the password")
	}
}

func TestBatchesAndExpiry(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	names := []string{"busy", "named", "recent", "unused"}
	var batch client.SandboxBatchRequest
	for _, name := range names {
		req := request(r.push(name, name))
		req.Wait = 0
		batch.Requests = append(batch.Requests, req)
	}

	image := batch.Requests[0].Image
	r.refused(r.Master, request(r.Registry+"/missing"), fault.ImageNotFound)
	for _, bad := range []string{" ", "oci:layout", "./app.tar", r.Registry + "/UPPER", client.UploadRefPrefix + "app", "ann:" + password + "@" + image} {
		r.refused(r.Master, request(bad), fault.ImageRefInvalid)
	}
	for _, local := range []string{"./app.tar", "oci:/images/app", "oci:../app:1", "docker-archive:/images/app.tar"} {
		if _, err := r.Master.CreateSandbox(t.Context(), request(local)); err == nil || !strings.Contains(err.Error(), "not at a path") {
			t.Errorf("create from %q: got %v, want an error about the path", local, err)
		}
	}
	for _, bad := range []client.SandboxCreateRequest{
		{Image: image, TemplateID: "app"},
		{Image: image, RegistryPassword: password},
		{TemplateID: "app", RegistryUsername: "ann"},
		{Image: image, Containers: []client.Container{{Resources: &client.ResourceSpec{Mem: "1Mi"}}}},
	} {
		r.refused(r.Master, bad, fault.InvalidInput)
	}
	for _, readOnly := range []bool{false, true} {
		req := request(image)
		req.NamedVolumes = []client.NamedVolumeMount{{Name: "missing", Path: "/data", ReadOnly: readOnly}}
		r.refused(r.Master, req, fault.VolumeNotFound)
	}
	if _, err := r.Master.PreviewSandbox(t.Context(), request(image)); !errors.Is(err, fault.Unsupported) {
		t.Errorf("a preview: %v", err)
	}
	if _, err := r.Master.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: request(image), Requests: batch.Requests}); !errors.Is(err, fault.InvalidInput) {
		t.Errorf("an image beside requests: %v", err)
	}
	if list := r.templates(""); len(list) > 0 {
		t.Errorf("invalid requests started builds: %+v", list)
	}

	batch.RequestID = "batch"
	created, err := r.Master.CreateSandboxes(t.Context(), batch)
	r.Check(err)
	if again, err := r.Master.CreateSandboxes(t.Context(), batch); err != nil || !slices.Equal(again.Data, created.Data) {
		t.Errorf("the repeated batch: %+v, %v", again.Data, err)
	}
	named, err := r.Master.GetSandbox(t.Context(), created.Data[1].SandboxID)
	r.Check(err)
	_, err = r.Master.SetTemplateAlias(t.Context(), named.TemplateID, "named")
	r.Check(err)
	for i := 1; i < len(names); i++ {
		r.Check(r.finish(created.Data[i].SandboxID, names[i]))
	}
	r.age(40)
	for id := range strings.FieldsSeq(r.Must("sandbox", "create", "--image", batch.Requests[2].Image, "--count", "2", "--wait", "5m", "--disk", "32Mi")) {
		r.Check(r.finish(id, "recent"))
	}
	r.age(9)
	r.Eventually("the unused template to expire", func() bool {
		return !slices.ContainsFunc(r.templates(""), func(d client.Template) bool { return strings.Contains(d.ImageInfo, "/unused@") })
	})
	if list := r.templates("READY"); len(list) != 3 {
		t.Errorf("want the other three templates: %+v", list)
	}
	r.run(r.Master, batch.Requests[3], "unused")
}

func TestMovedTag(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{})
	req := request(r.push("app", "old"))
	req.RequestID = "first"
	first := r.create(r.Master, req)
	r.push("app", "new")
	nowhere := request(req.Image) // builds, but starts no sandbox
	nowhere.Scope = []string{"none"}
	r.Eventually("a build of the new image", func() bool {
		r.refused(r.Master, nowhere, fault.NoHost)
		return len(r.templates("READY")) == 2
	})
	r.run(r.Master, request(req.Image), "new")
	if again := r.create(r.Master, req); again.SandboxID != first.SandboxID {
		t.Errorf("the repeated request got %s, want %s", again.SandboxID, first.SandboxID)
	}
	r.Check(r.finish(first.SandboxID, "old"))
}

// The host has CPU for four sandboxes, and its cache holds fewer images than that.
func TestManyImagesOnAFullHost(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{Env: []string{"PADDOCK_CAPACITY_CPU_MILLI=2000", "PADDOCK_CPU_OVERCOMMIT=2", "PADDOCK_TEMPLATE_CACHE_MIB=64"}})
	large := request(r.push("large", "large"))
	large.Containers[0].Resources.CPU = "4000m"
	blocker := r.create(r.Master, large)
	images := make([]string, tier.Size(6, 20, 200))
	for i := range images {
		images[i] = r.push(fmt.Sprint("task:", i), fmt.Sprint(i))
	}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	for i, image := range images {
		tasks.Go(func() { r.run(r.Master, request(image), fmt.Sprint(i)) })
	}
	for built := range images {
		r.Eventually("the next build", func() bool { return len(r.templates("READY")) > built+1 })
	}
	r.Check(r.finish(blocker.SandboxID, "large"))
	tasks.Wait()
}

func TestTemplateDeletedDuringTheWait(t *testing.T) {
	t.Parallel()
	r := start(t, cluster.Options{Env: []string{"PADDOCK_CAPACITY_CPU_MILLI=1000", "PADDOCK_CPU_OVERCOMMIT=1"}})
	blocker := r.create(r.Master, request(r.push("blocker", "blocker")))
	req := request(r.push("app", "one"))
	var task sync.WaitGroup
	t.Cleanup(task.Wait)
	task.Go(func() { r.run(r.Master, req, "one") })
	var waiting []client.WaitingCreates
	r.Eventually("the wait for room", func() bool {
		waiting, _ = r.Master.ListWaitingCreates(t.Context())
		return len(waiting) == 1
	})
	r.Check(r.Master.DeleteTemplate(t.Context(), waiting[0].TemplateID))
	r.Check(r.finish(blocker.SandboxID, "blocker"))
	task.Wait()

	_, err := r.Master.CreateSandboxes(t.Context(), client.SandboxBatchRequest{Requests: []client.SandboxCreateRequest{{Image: req.Image}, {TemplateID: "missing"}}})
	if !errors.Is(err, fault.TemplateNotFound) {
		t.Errorf("a batch with an image and a missing template: %v", err)
	}
	_, err = r.Master.CreateSandboxes(t.Context(), client.SandboxBatchRequest{SandboxCreateRequest: req, Count: 3})
	if !errors.Is(err, fault.NoCapacity) || !strings.Contains(err.Error(), "all of its sandboxes") || strings.Contains(err.Error(), "no_capacity: no_capacity") {
		t.Errorf("a batch that is larger than the host: %v", err)
	}
}

func TestMastersShareABuildAcrossRestarts(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	r := start(t, cluster.Options{Masters: 2, Database: cluster.MariaDB})
	r.push("app", "one")
	r.hold.Store(true)
	var creates sync.WaitGroup
	t.Cleanup(creates.Wait)
	for i := range 6 {
		api := client.New("http://"+r.GetenvOf(fmt.Sprint("master", i%2), "PADDOCK_MASTER_LISTEN"), r.APIKey)
		creates.Go(func() { r.run(api, r.privateRequest("app"), "one") })
	}
	r.Eventually("the pull", func() bool { return r.held.Load() == 1 })
	r.Stop("templatecenter") // loses the credentials
	r.WaitStarted(r.Launch("templatecenter"))
	r.Eventually("the second pull", func() bool { return r.held.Load() == 2 })
	r.Stop("master1")
	r.WaitStarted(r.Launch("master1"))
	r.release()
	creates.Wait()
	if list := r.templates(""); len(list) != 2 || len(r.templates("READY")) != 1 {
		t.Errorf("want the interrupted build and one more: %+v", list)
	}
	r.age(49)
	r.Eventually("the expiry", func() bool { return len(r.templates("READY")) == 0 })
}
