package trust

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// image has the file layout of a distribution. test/egress covers real guests.
type image fstest.MapFS

func (m image) text(name string) string {
	b, _ := fstest.MapFS(m).ReadFile(strings.TrimPrefix(name, "/"))
	return string(b)
}

func (m image) ReadFile(_ context.Context, r *hostpb.ReadFileRequest) (io.ReadCloser, *hostpb.ReadFileResponse, error) {
	f, err := fstest.MapFS(m).Open(r.GetPath()[1:])
	if err != nil {
		return nil, nil, fault.Wrap(fault.FileNotFound, err, "read")
	}
	return f, nil, nil
}

func (m image) WriteFile(_ context.Context, t *hostpb.WriteFileTarget, owner string, data io.Reader) (*hostpb.WriteFileResponse, error) {
	b, err := io.ReadAll(data)
	m[t.GetPath()[1:]] = &fstest.MapFile{Data: b, Sys: owner}
	return nil, err
}

func (m image) ListDirectory(_ context.Context, r *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error) {
	entries, err := fs.ReadDir(fstest.MapFS(m), r.GetPath()[1:])
	page := &hostpb.ListDirectoryResponse{}
	for _, e := range entries {
		page.Entries = append(page.Entries, &hostpb.DirectoryEntry{Name: e.Name()})
	}
	return page, err
}

// Stat takes the owner from the field Sys.
func (m image) Stat(_ context.Context, name, _ string) (*envdpb.EntryInfo, error) {
	info, err := fstest.MapFS(m).Lstat(name[1:])
	if err != nil {
		return nil, fault.Wrap(fault.FileNotFound, err, "stat")
	}
	e := &envdpb.EntryInfo{Owner: "root", Group: "root", Mode: uint32(info.Mode().Perm()), Size: info.Size(), Permissions: info.Mode().String()}
	if info.IsDir() {
		e.Type = envdpb.FileType_FILE_TYPE_DIRECTORY
	}
	if owner, ok := info.Sys().(string); ok {
		e.Owner, e.Group, _ = strings.Cut(owner, ":")
	}
	if target, err := fstest.MapFS(m).ReadLink(name[1:]); err == nil {
		e.SymlinkTarget = &target
	}
	return e, nil
}

func testdata(tb testing.TB, name string) []byte {
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

// install installs the CA twice, as a create and a resume do.
func install(t *testing.T, s Sandbox) (envs map[string]string) {
	for range 2 {
		var err error
		if envs, err = s.Install(t.Context(), testdata(t, "ca.pem")); err != nil {
			t.Fatal(err)
		}
	}
	return envs
}

func TestBundlesKeepTheirRoots(t *testing.T) {
	ca := string(testdata(t, "ca.pem"))
	for _, store := range systemStores {
		for _, mounts := range [][]string{nil, {"/etc"}} {
			m := image{store.bundle[1:]: {Data: []byte("roots")}, "company.pem": {Data: []byte("company")}}
			envs := install(t, Sandbox{Files: m, Envs: map[string]string{"PIP_CERT": "/company.pem"}, Mounts: mounts})
			for name, want := range map[string]string{"SSL_CERT_FILE": "roots\n" + ca, "PIP_CERT": "company\n" + ca, "NODE_EXTRA_CA_CERTS": ca} {
				if got := m.text(envs[name]); got != want {
					t.Errorf("%s, mounts %q: %s has %q", store.bundle, mounts, name, got)
				}
			}
			if changed := m.text(store.bundle) != "roots"; changed != (mounts == nil) {
				t.Errorf("%s, mounts %q: changed is %t", store.bundle, mounts, changed)
			}
		}
	}
	m := image{}
	if got := m.text(install(t, Sandbox{Files: m})["REQUESTS_CA_BUNDLE"]); !strings.HasSuffix(got, ca) || strings.Count(got, "BEGIN") < 2 {
		t.Errorf("an image without roots gets %.200q", got)
	}
}

// keytool wrote the files before.*. After UPDATE=1, `keytool -list -storepass changeit -keystore FILE`
// must show two trusted certificates in each after.*.
func TestJavaStores(t *testing.T) {
	for format, name := range map[string]string{"jks": "usr/lib/jvm/8/jre/lib/security/cacerts", "p12": "jdk/lib/security/cacerts"} {
		m := image{name: {Data: testdata(t, "before."+format)}}
		install(t, Sandbox{Files: m, Envs: map[string]string{"JAVA_HOME": "/jdk"}})
		if os.Getenv("UPDATE") != "" {
			_ = os.WriteFile("testdata/after."+format, m[name].Data, 0o644) // the comparison notices a failure
		}
		if !bytes.Equal(m[name].Data, testdata(t, "after."+format)) {
			t.Errorf("%s differs from after.%s", name, format)
		}
	}
}

func FuzzKeystore(f *testing.F) {
	for _, name := range []string{"before.jks", "before.p12"} {
		f.Add(testdata(f, name))
		f.Add(testdata(f, name)[:10])
	}
	f.Fuzz(func(t *testing.T, store []byte) {
		if got := addToKeystore(store, []byte("certificate")); got != nil && !bytes.Contains(got, []byte("certificate")) {
			t.Errorf("the result lacks the certificate: %x", got)
		}
	})
}
