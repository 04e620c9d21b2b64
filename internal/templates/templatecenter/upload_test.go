package templatecenter_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// toS3 switches a center's backend to s3, and keeps its directory setting.
func toS3(s3 service.S3Config) func(*templatecenter.Deps) {
	return func(d *templatecenter.Deps) {
		d.Config.ArtifactStore.Backend = "s3"
		d.Config.ArtifactStore.S3 = config.S3{Endpoint: s3.Endpoint, Bucket: s3.Bucket, AccessKey: config.Secret(s3.AccessKey), SecretKey: config.Secret(s3.SecretKey), Region: s3.Region, PathStyle: true, Prefix: "art"}
	}
}

func (r *rig) artifact(id string) (a template.Artifact) {
	r.t.Helper()
	r.update(func(ctx context.Context, tx *store.Tx) (err error) {
		a, err = templatedb.GetArtifact(ctx, tx, template.ArtifactID(id))
		return err
	})
	return a
}

// fetch downloads an artifact as a host does.
func (r *rig) fetch(id string) []byte {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, r.url+roleapi.PathArtifactDownload+"?artifact_id="+id, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	req.Header.Set(roleapi.HeaderArtifactToken, r.ticket(id))
	a, err := http.DefaultClient.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil || a.StatusCode != http.StatusOK {
		r.t.Fatalf("status %d, %v", a.StatusCode, err)
	}
	return b
}

func wantFault(t *testing.T, err error, code *fault.Code) {
	t.Helper()
	if err == nil || fault.Of(err) != code {
		t.Fatalf("got %v, want %s", err, code.Name)
	}
}

// After a switch to S3, artifacts are served from the directory until they are moved. The old copy is
// removed only when the row refers to S3.
func TestMoveFromDirToS3(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, nil)
		built := r.mustBuild(r.image("moves:1", "app"))
		data := r.fetch(built.ArtifactID)
		dir := r.deps.Config.ArtifactStore.Dir
		r.stop()
		s3 := service.S3(t)
		toS3(s3)(&r.deps)
		r.start()
		if !bytes.Equal(r.fetch(built.ArtifactID), data) {
			t.Error("wrong data before the move")
		}
		s, err := r.client.StatArtifact(t.Context(), built.ArtifactID, true)
		if err != nil || !s.Legacy || s.Backend != "s3" || s.SizeBytes != built.Ext4SizeBytes || s.SHA256 != built.Ext4SHA256 {
			t.Errorf("%+v %v", s, err)
		}
		// An identical build reuses the legacy copy.
		if again := r.mustBuild(r.image("moves:1", "app")); !again.Reused {
			t.Errorf("built again: %+v", again)
		}
		for n, want := range []string{roleapi.DataUploaded, roleapi.DataReused} {
			s, err = r.client.MoveArtifact(t.Context(), built.ArtifactID)
			if err != nil || s.Status != want || s.Backend != "s3" || s.SizeBytes != built.Ext4SizeBytes {
				t.Errorf("move %d: %+v %v", n, s, err)
			}
		}
		if left := names(t, dir); !slices.Contains(left, filepath.Base(built.Ext4Path)) {
			t.Errorf("the copy was removed before the row was changed: %v", left)
		}
		r.update(func(ctx context.Context, tx *store.Tx) error {
			a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(built.ArtifactID))
			if err != nil {
				return err
			}
			a.Backend, a.Location = s.Backend, s.ObjectKey
			_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored)
			return err
		})
		if s, err = r.client.MoveArtifact(t.Context(), built.ArtifactID); err != nil || s.Status != roleapi.DataReused {
			t.Errorf("%+v %v", s, err)
		}
		if left := names(t, dir); len(left) != 0 {
			t.Errorf("left in the directory: %v", left)
		}
		if s, err = r.client.StatArtifact(t.Context(), built.ArtifactID, true); err != nil || s.Legacy || s.SHA256 != built.Ext4SHA256 {
			t.Errorf("%+v %v", s, err)
		}
		receipt, err := r.client.Receipt(t.Context(), built.ArtifactID)
		if err != nil {
			t.Fatal("the receipt was not moved: ", err)
		}
		_ = receipt.Close()
		if got := r.fetch(built.ArtifactID); !bytes.Equal(got, data) {
			t.Error("wrong data after the move")
		}
	})
}

func names(t *testing.T, dir string) (list []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.Name() == "chunks" || strings.HasPrefix(e.Name(), ".") { // as in listFiles
			continue
		}
		list = append(list, e.Name())
	}
	return list
}

// A move rejects corrupt data, and distinguishes missing data from inaccessible data.
func TestMoveVerifiesData(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), wholeImages)
	built := r.mustBuild(r.image("looks:1", "app"))
	file := filepath.Join(r.deps.Config.ArtifactStore.Dir, built.ArtifactID+".ext4")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	r.stop()
	s3 := service.S3(t)
	toS3(s3)(&r.deps)
	r.start()
	for what, corrupt := range map[string][]byte{"shorter": data[:len(data)-1], "other": append([]byte{data[0] ^ 1}, data[1:]...)} {
		if err := os.WriteFile(file, corrupt, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := r.client.MoveArtifact(t.Context(), built.ArtifactID)
		if fault.Of(err) != fault.ArtifactLost {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	_, err = r.client.MoveArtifact(t.Context(), built.ArtifactID)
	wantFault(t, err, fault.ArtifactNotFound)
	_, err = r.client.StatArtifact(t.Context(), built.ArtifactID, false)
	wantFault(t, err, fault.ArtifactNotFound)
	_, err = r.client.MoveArtifact(t.Context(), "../etc")
	wantFault(t, err, fault.InvalidInput)
	_, err = r.client.StatArtifact(t.Context(), "../etc", false)
	wantFault(t, err, fault.InvalidInput)
	r.stop()

	// An unavailable or unconfigured store does not prove a loss.
	r.deps.Config.ArtifactStore.S3.Bucket = "no-such-bucket"
	r.start()
	_, err = r.client.StatArtifact(t.Context(), built.ArtifactID, false)
	wantFault(t, err, fault.StoreUnavailable)
	r.stop()
	r.deps.Config.ArtifactStore.Backend = "dir"
	r.start()
	r.update(func(ctx context.Context, tx *store.Tx) error {
		a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(built.ArtifactID))
		if err == nil {
			a.Backend = "s3"
			_, err = templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactStored)
		}
		return err
	})
	_, err = r.client.StatArtifact(t.Context(), built.ArtifactID, false)
	wantFault(t, err, fault.BytesElsewhere)
	_, err = r.client.MoveArtifact(t.Context(), built.ArtifactID)
	wantFault(t, err, fault.BytesElsewhere)
}

func TestDeleteRemovesLegacyCopy(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	built := r.mustBuild(r.image("stays:1", "app"))
	r.stop()
	toS3(service.S3(t))(&r.deps)
	r.start()
	for _, on := range []template.ArtifactEvent{template.OnArtifactUnused, template.OnArtifactHostsClean} {
		r.update(func(ctx context.Context, tx *store.Tx) error {
			a, err := templatedb.GetArtifact(ctx, tx, template.ArtifactID(built.ArtifactID))
			if err == nil {
				_, err = templatedb.MoveArtifact(ctx, tx, a, on)
			}
			return err
		})
	}
	if err := r.client.DeleteArtifact(t.Context(), built.ArtifactID); err != nil {
		t.Fatal(err)
	}
	if left := names(t, r.deps.Config.ArtifactStore.Dir); len(left) != 0 {
		t.Errorf("left: %v", left)
	}
}

func TestUploadVerifiesData(t *testing.T) {
	for _, backend := range []string{"dir", "s3"} {
		t.Run(backend, func(t *testing.T) {
			r := newRig(t, open(t, sqlite(t)), func(d *templatecenter.Deps) {
				if backend == "s3" {
					toS3(service.S3(t))(d)
				}
			})
			data := bytes.Repeat([]byte("artifact "), 1<<17)
			hash := sha256.Sum256(data)
			key := hex.EncodeToString(hash[:])
			id := string(template.ArtifactIDOf(key))
			r.update(func(ctx context.Context, tx *store.Tx) error {
				return register(ctx, tx, roleapi.JobReport{ArtifactID: id, ContentKey: key, Ext4SHA256: key, Ext4SizeBytes: int64(len(data)), StorageBackend: "dir", ObjectKey: id + ".ext4"})
			})
			up := func(data []byte) (roleapi.TCArtifactAnswer, error) {
				return r.client.UploadArtifact(t.Context(), id, bytes.NewReader(data), strings.NewReader(`{"receipt": true}`))
			}
			for what, bad := range map[string][]byte{"empty": nil, "shorter": data[1:], "longer": append(slices.Clone(data), 1), "other": append([]byte("A"), data[1:]...)} {
				if _, err := up(bad); fault.Of(err) != fault.InvalidInput {
					t.Errorf("%s: %v", what, err)
				}
			}
			_, err := r.client.UploadArtifact(t.Context(), "rfs-000000000000000000000000", bytes.NewReader(data), nil)
			wantFault(t, err, fault.ArtifactNotFound)
			_, err = r.client.UploadArtifact(t.Context(), "../../etc/passwd", bytes.NewReader(data), nil)
			wantFault(t, err, fault.InvalidInput)
			_, err = r.client.StatArtifact(t.Context(), id, false)
			wantFault(t, err, fault.BytesElsewhere) // its store was never recorded
			if work := names(t, r.deps.Config.TemplateCenter.WorkDir); len(work) != 0 {
				t.Errorf("refused uploads left %v", work)
			}

			s, err := up(data)
			if err != nil || s.Status != roleapi.DataUploaded || s.SHA256 != key || s.SizeBytes != int64(len(data)) || s.Backend != backend || s.Path == "" {
				t.Fatalf("%+v %v", s, err)
			}
			if got := r.fetch(id); !bytes.Equal(got, data) {
				t.Error("the download differs from the upload")
			}
			receipt, err := r.client.Receipt(t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			defer receipt.Close()
			if b, err := io.ReadAll(receipt); err != nil || string(b) != `{"receipt": true}` {
				t.Errorf("receipt %q %v", b, err)
			}
			if s, err := up(data); err != nil || s.Status != roleapi.DataReused {
				t.Errorf("%+v %v", s, err)
			}
			if work := names(t, r.deps.Config.TemplateCenter.WorkDir); len(work) != 0 {
				t.Errorf("left %v", work)
			}
		})
	}
}

// An upload requires a well-formed form and the token.
func TestUploadValidatesForm(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), nil)
	built := r.mustBuild(r.image("form:1", "app"))
	form := func(fields ...string) (string, io.Reader) {
		var b bytes.Buffer
		w := multipart.NewWriter(&b)
		for _, f := range fields {
			name, value, _ := strings.Cut(f, "=")
			if err := w.WriteField(name, value); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return w.FormDataContentType(), &b
	}
	if err := os.Remove(built.Ext4Path); err != nil {
		t.Fatal(err)
	}
	for what, c := range map[string]struct {
		fields []string
		token  string
		status int
	}{
		"no token":       {[]string{"artifact_id=" + built.ArtifactID, "file=x"}, "", http.StatusUnauthorized},
		"no field":       {nil, token, http.StatusBadRequest},
		"file before id": {[]string{"file=x", "artifact_id=" + built.ArtifactID}, token, http.StatusBadRequest},
		"no file":        {[]string{"artifact_id=" + built.ArtifactID}, token, http.StatusBadRequest},
		"two receipts":   {[]string{"artifact_id=" + built.ArtifactID, "receipt=a", "receipt=b"}, token, http.StatusBadRequest},
		"another field":  {[]string{"artifact_id=" + built.ArtifactID, "path=/etc/passwd"}, token, http.StatusBadRequest},
		"invalid id":     {[]string{"artifact_id=" + strings.Repeat("a", 300), "file=x"}, token, http.StatusBadRequest},
	} {
		kind, body := form(c.fields...)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.url+roleapi.PathTCArtifactUpload, body)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", kind)
		req.Header.Set(roleapi.HeaderCallbackToken, c.token)
		if status, text := r.do(req); status != c.status {
			t.Errorf("%s: %d %s", what, status, text)
		}
	}
	if status, text := r.post(roleapi.PathTCArtifactUpload, token, "{}"); status != http.StatusBadRequest {
		t.Errorf("no form: %d %s", status, text)
	}
}

func TestInterruptedUploadLeavesNothing(t *testing.T) {
	r := newRig(t, open(t, sqlite(t)), wholeImages)
	built := r.mustBuild(r.image("broken:1", "app"))
	file := filepath.Join(r.deps.Config.ArtifactStore.Dir, built.ArtifactID+".ext4")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if _, err := r.client.UploadArtifact(t.Context(), built.ArtifactID, io.MultiReader(bytes.NewReader(data[:len(data)/2]), failingReader{}), nil); err == nil {
		t.Error("half an upload was accepted")
	}
	testkit.Eventually(t, "nothing is left", func() bool { return len(names(t, r.deps.Config.TemplateCenter.WorkDir)) == 0 })
	if left := names(t, r.deps.Config.ArtifactStore.Dir); slices.Contains(left, built.ArtifactID+".ext4") {
		t.Errorf("left: %v", left)
	}
	if s, err := r.client.UploadArtifact(t.Context(), built.ArtifactID, bytes.NewReader(data), nil); err != nil || s.Status != roleapi.DataUploaded {
		t.Errorf("%+v %v", s, err)
	}
}

// failingReader simulates a disk error.
type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errors.New("read error") }
