package templatecenter_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/source"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const mebibyte = 1 << 20

// uploadRig is two template centers with one database and one store, a quota of 3 MiB and a size
// limit of 2 MiB. Each subtest uses a tenant of its own.
type uploadRig struct {
	*rig
	second *rig
	dir    string // where the store keeps its objects
	tenant string
}

func TestTenantUploads(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		artifacts := config.Default().ArtifactStore
		artifacts.Dir = t.TempDir()
		dir := artifacts.Dir
		if db.Dialect() != "sqlite" {
			s3 := service.S3(t)
			artifacts.Backend, dir = "s3", filepath.Join(s3.Dir, s3.Bucket)
			artifacts.S3 = config.S3{Endpoint: s3.Endpoint, Bucket: s3.Bucket, AccessKey: config.Secret(s3.AccessKey), SecretKey: config.Secret(s3.SecretKey), Region: s3.Region, PathStyle: true}
		}
		configure := func(d *templatecenter.Deps) {
			d.Config.ArtifactStore, d.Config.TemplateCenter.UploadQuotaMiB, d.Config.TemplateCenter.MaxUploadMiB = artifacts, 3, 2
		}
		first, second := newRig(t, db, configure), newRig(t, db, configure)
		for tenant, test := range map[string]func(uploadRig, *testing.T){
			"shared by centers": uploadRig.sharedByCenters, "rejected": uploadRig.rejected, "interrupted": uploadRig.interrupted, "eviction": uploadRig.eviction,
			"exact quota": uploadRig.exactQuota, "expiry": uploadRig.expiry, "prune": uploadRig.prune, "lost data": uploadRig.lostData, "image": uploadRig.uploadedImage,
		} {
			t.Run(tenant, func(t *testing.T) {
				r := uploadRig{first, second, dir, tenant}
				test(r, t)
				r.exec(t, `UPDATE template_upload SET used_us = 0, ref = NULL`)
				succeed(t, r.center.SweepStore(t.Context()))
				testkit.Eventually(t, "an empty store", func() bool { return r.traces(t) == 0 })
			})
		}
	})
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r uploadRig) exec(t *testing.T, statement string, args ...any) {
	t.Helper()
	succeed(t, r.db.Update(t.Context(), func(tx *store.Tx) error {
		_, err := tx.Exec(t.Context(), statement, args...)
		return err
	}))
}

// age moves the last use of every upload into the past.
func (r uploadRig) age(t *testing.T, by time.Duration) {
	r.exec(t, `UPDATE template_upload SET used_us = used_us - ? WHERE used_us > 0`, by.Microseconds())
}

func (r uploadRig) put(t *testing.T, ref, data string) error {
	_, err := r.client.PutUpload(t.Context(), r.tenant, ref, strings.NewReader(data), int64(len(data)))
	return err
}

func (r uploadRig) held(t *testing.T) (list []template.Upload) {
	t.Helper()
	succeed(t, r.db.View(t.Context(), func(tx *store.Tx) (err error) {
		list, err = templatedb.TenantUploads(t.Context(), tx, r.tenant)
		return err
	}))
	return list
}

// wantRefs checks which uploads the tenant has, without using them.
func (r uploadRig) wantRefs(t *testing.T, want string) {
	t.Helper()
	var refs []string
	for _, u := range r.held(t) {
		refs = append(refs, u.Ref)
	}
	if slices.Sort(refs); strings.Join(refs, " ") != want {
		t.Errorf("the tenant has %q, want %s", refs, want)
	}
}

// traces counts the rows, objects and temporary files of all uploads.
func (r uploadRig) traces(t *testing.T) (n int) {
	t.Helper()
	succeed(t, r.db.View(t.Context(), func(tx *store.Tx) error {
		_, err := tx.Row(t.Context(), `SELECT COUNT(*) FROM template_upload`, nil, &n)
		return err
	}))
	for _, dir := range []string{r.dir, r.deps.Config.TemplateCenter.WorkDir, r.second.deps.Config.TemplateCenter.WorkDir} {
		files, err := filepath.Glob(filepath.Join(dir, "*upload-*"))
		succeed(t, err)
		n += len(files)
	}
	return n
}

func (r uploadRig) sharedByCenters(t *testing.T) {
	ctx, digest := t.Context(), source.DigestOf([]byte("data"))
	succeed(t, r.put(t, "name", "replaced"))
	for ref, data := range map[string]string{digest: "data", "name": "named", "empty": ""} {
		succeed(t, r.put(t, ref, data))
		u, err := r.second.client.GetUpload(ctx, r.tenant, ref)
		if err != nil || u.Ref != ref || "sha256:"+u.SHA256 != source.DigestOf([]byte(data)) || u.SizeBytes != int64(len(data)) {
			t.Errorf("%s: %+v, %v", ref, u, err)
		}
		if got, err := r.second.center.ReadUpload(ctx, r.tenant, ref); err != nil || got != data {
			t.Errorf("%s has %q, %v", ref, got, err)
		}
		for _, other := range []string{"", "another"} {
			_, described := r.client.GetUpload(ctx, other, ref)
			if _, read := r.center.ReadUpload(ctx, other, ref); !errors.Is(described, fault.UploadNotFound) || !errors.Is(read, fault.UploadNotFound) {
				t.Errorf("%s for tenant %q: %v, %v", ref, other, described, read)
			}
		}
	}
	succeed(t, r.center.SweepStore(ctx))
	testkit.Eventually(t, "three rows and three objects", func() bool { return r.traces(t) == 6 })
}

// unread fails the test if it is read.
type unread struct{ t *testing.T }

func (u unread) Read([]byte) (int, error) {
	u.t.Error("the body was read")
	return 0, io.EOF
}

func (r uploadRig) rejected(t *testing.T) {
	if err := r.put(t, source.DigestOf([]byte("data")), "else"); !errors.Is(err, fault.ChecksumMismatch) || r.traces(t) != 0 {
		t.Errorf("a wrong digest: %v, %d traces", err, r.traces(t))
	}
	succeed(t, r.put(t, "first", strings.Repeat("x", 2*mebibyte)))
	for _, c := range []struct {
		ref  string
		size int64
		want *fault.Code
	}{
		{"large", 2*mebibyte + 1, fault.UploadTooLarge},
		{"over-quota", mebibyte + 1, fault.QuotaExceeded},
		{"step-1", 1, fault.InvalidInput},
		{"../a", 1, fault.InvalidInput},
		{"sha256:AB", 1, fault.InvalidInput},
		{"a\n", 1, fault.InvalidInput},
	} {
		if _, err := r.client.PutUpload(t.Context(), r.tenant, c.ref, unread{t}, c.size); !errors.Is(err, c.want) {
			t.Errorf("%q: %v, want %s", c.ref, err, c.want.Name)
		}
	}
	r.wantRefs(t, "first")
}

func (r uploadRig) interrupted(t *testing.T) {
	succeed(t, r.put(t, "name", "old"))
	body, sender := io.Pipe()
	go func() {
		_, _ = sender.Write(make([]byte, mebibyte)) // returns once the center has asked for the body
		_ = sender.CloseWithError(context.Canceled)
	}()
	if _, err := r.client.PutUpload(t.Context(), r.tenant, "name", body, 2*mebibyte); err == nil {
		t.Fatal("half an upload was accepted")
	}
	testkit.Eventually(t, "only the old row and object", func() bool { return r.traces(t) == 2 })
	if got, err := r.center.ReadUpload(t.Context(), r.tenant, "name"); err != nil || got != "old" {
		t.Errorf("the name has %q, %v", got, err)
	}

	// What a killed center leaves: a row without a reference, and perhaps the data.
	r.exec(t, `UPDATE template_upload SET ref = NULL`)
	succeed(t, r.second.center.SweepStore(t.Context()))
	if r.traces(t) != 2 {
		t.Error("the sweep removed an upload that may still be arriving")
	}
	r.age(t, 5*time.Minute)
	succeed(t, r.second.center.SweepStore(t.Context()))
	testkit.Eventually(t, "no trace", func() bool { return r.traces(t) == 0 })
}

func (r uploadRig) eviction(t *testing.T) {
	data, file := strings.Repeat("x", mebibyte), filepath.Join(t.TempDir(), "layer")
	succeed(t, os.WriteFile(file, []byte(data), 0o600))
	succeed(t, r.put(t, "a", data))
	succeed(t, r.put(t, "b", data))
	r.age(t, 2*time.Hour)
	succeed(t, r.center.KeepUpload(t.Context(), r.tenant, "step-1", file))
	if got, err := r.center.ReadUpload(t.Context(), r.tenant, "step-1"); err != nil || got != data {
		t.Fatalf("the step has %d bytes, %v", len(got), err)
	}
	succeed(t, r.put(t, "c", data))
	r.wantRefs(t, "a b c")
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the build lost its file: %v", err)
	}
	_, err := r.client.GetUpload(t.Context(), r.tenant, "a")
	succeed(t, err)
	if err := r.put(t, source.DigestOf(nil), data); !errors.Is(err, fault.ChecksumMismatch) {
		t.Errorf("a wrong digest: %v", err)
	}
	r.wantRefs(t, "a b c")
	succeed(t, r.put(t, "d", data))
	r.wantRefs(t, "a c d")
}

func (r uploadRig) exactQuota(t *testing.T) {
	var accepted atomic.Int32
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			_, err := []*rig{r.rig, r.second}[i%2].client.PutUpload(t.Context(), r.tenant, strconv.Itoa(i), bytes.NewReader(make([]byte, mebibyte)), mebibyte)
			if err == nil {
				accepted.Add(1)
			} else if !errors.Is(err, fault.QuotaExceeded) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	limits, err := r.client.UploadLimits(t.Context(), r.tenant)
	if err != nil || accepted.Load() != 3 || limits.UsedBytes != 3*mebibyte || limits.QuotaBytes != 3*mebibyte {
		t.Errorf("accepted %d: %+v, %v", accepted.Load(), limits, err)
	}
}

func (r uploadRig) expiry(t *testing.T) {
	const day = 24 * time.Hour
	succeed(t, r.put(t, "unused", "x"))
	succeed(t, r.put(t, "used", "x"))
	r.age(t, 6*day)
	_, err := r.center.ReadUpload(t.Context(), r.tenant, "used")
	succeed(t, err)
	r.age(t, 2*day)
	succeed(t, r.center.SweepStore(t.Context()))
	r.wantRefs(t, "used")

	// A job with credentials stays queued until the master hands them over.
	job := r.jobOf(r.tenant, "127.0.0.1:1/none:1", func(q *client.FromImageRequest) { q.RegistryUsername = "u" })
	r.exec(t, `UPDATE job SET created_us = created_us - ? WHERE id = ?`, (20 * day).Microseconds(), job.JobID)
	succeed(t, r.put(t, "large", strings.Repeat("x", 2*mebibyte)))
	r.age(t, 10*day)
	succeed(t, r.center.SweepStore(t.Context()))
	if err := r.put(t, "next", strings.Repeat("x", mebibyte)); !errors.Is(err, fault.QuotaExceeded) {
		t.Errorf("an upload that would evict those of a queued job: %v", err)
	}
	r.wantRefs(t, "large used")
}

func (r uploadRig) prune(t *testing.T) {
	prune := func(tenant string, dryRun bool, want client.PrunedUploads) {
		t.Helper()
		if got, err := r.client.PruneUploads(t.Context(), tenant, dryRun); err != nil || got != want {
			t.Errorf("pruned %+v (%v), want %+v", got, err, want)
		}
	}
	succeed(t, r.put(t, "context", "12"))
	succeed(t, r.put(t, "layer", "345"))
	r.exec(t, `UPDATE template_upload SET ref = 'step-layer' WHERE ref = 'layer'`)
	all := client.PrunedUploads{Steps: 1, Uploads: 1, FreedBytes: 5}
	prune("another", false, client.PrunedUploads{})
	prune(r.tenant, true, all)
	r.wantRefs(t, "context step-layer")
	prune(r.tenant, false, all)
	if n := r.traces(t); n != 0 {
		t.Errorf("%d rows and files are left", n)
	}

	// A job with credentials stays queued until the master hands them over.
	succeed(t, r.put(t, "old", "x"))
	r.age(t, 2*time.Hour)
	succeed(t, r.put(t, "needed", "x"))
	r.jobOf(r.tenant, "127.0.0.1:1/none:1", func(q *client.FromImageRequest) { q.RegistryUsername = "u" })
	prune(r.tenant, false, client.PrunedUploads{Uploads: 1, FreedBytes: 1, Kept: 1})
	r.wantRefs(t, "needed")
}

func (r uploadRig) lostData(t *testing.T) {
	for name, damage := range map[string]func(file string) error{
		"removed": os.Remove,
		"changed": func(file string) error { return os.WriteFile(file, []byte("else"), 0o600) },
		"cut":     func(file string) error { return os.Truncate(file, 2) },
	} {
		succeed(t, r.put(t, name, "data"))
		succeed(t, damage(filepath.Join(r.dir, r.held(t)[0].Key)))
		if got, err := r.center.ReadUpload(t.Context(), r.tenant, name); !errors.Is(err, fault.UploadNotFound) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		r.wantRefs(t, "") // so the client sends it again
	}
}

// uploadedImage builds from uploads as after a restart: from the job's row alone, on either center.
func (r uploadRig) uploadedImage(t *testing.T) {
	var layer bytes.Buffer
	out := tar.NewWriter(&layer)
	succeed(t, out.WriteHeader(&tar.Header{Name: "file", Mode: 0o644, PAXRecords: map[string]string{"LIBARCHIVE.xattr.user.a%3Db": "dg"}}))
	succeed(t, out.Close())
	describe := func(kind, data string) string {
		return fmt.Sprintf(`{"mediaType":"application/vnd.oci.image.%s","digest":%q,"size":%d}`, kind, source.DigestOf([]byte(data)), len(data))
	}
	imageConfig := fmt.Sprintf(`{"os":"linux","architecture":%q,"rootfs":{"type":"layers","diff_ids":[%q]}}`, runtime.GOARCH, source.DigestOf(layer.Bytes()))
	manifest := `{"schemaVersion":2,"config":` + describe("config.v1+json", imageConfig) + `,"layers":[` + describe("layer.v1.tar", layer.String()) + `]}`
	build := func(missing ...string) (j template.Job, a template.Artifact) {
		for _, data := range missing {
			succeed(t, r.put(t, source.DigestOf([]byte(data)), data))
		}
		id := r.jobOf(r.tenant, client.UploadRefPrefix+"app@"+source.DigestOf([]byte(manifest))).JobID
		testkit.Eventually(t, "the end of the build", func() bool {
			succeed(t, r.db.View(t.Context(), func(tx *store.Tx) (err error) {
				if j, err = templatedb.GetJob(t.Context(), tx, template.JobID(id)); err == nil && j.State == template.JobBuilt {
					a, err = templatedb.GetArtifact(t.Context(), tx, j.ArtifactID)
				}
				return err
			}))
			return j.State == template.JobBuilt || j.State == template.JobFailed
		})
		return j, a
	}
	if j, _ := build(manifest, imageConfig); j.ErrorCode != fault.UploadNotFound.Name {
		t.Errorf("without its layer: %s, %s", j.ErrorCode, j.Error)
	}
	j, a := build(layer.String())
	if j.State != template.JobBuilt {
		t.Fatal(j.Error)
	}
	var tree bytes.Buffer
	succeed(t, r.second.center.ArtifactLayer(t.Context(), a, &tree))
	var names []string
	for in := tar.NewReader(&tree); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		succeed(t, err)
		names = append(names, h.Name+h.PAXRecords["LIBARCHIVE.xattr.user.a%3Db"])
	}
	if got := strings.Join(names, " "); got != "./ dev/ etc/ filedg proc/ sys/ tmp/" {
		t.Errorf("the tree has %s", got)
	}
	a.SHA256 = strings.Repeat("0", 64)
	if err := r.center.ArtifactLayer(t.Context(), a, io.Discard); !errors.Is(err, fault.ArtifactLost) {
		t.Errorf("an artifact with another digest: %v", err)
	}
}
