// Package trust makes the programs in a sandbox trust a certificate authority. It uses only the file
// API that every guest has, and runs no program of the image.
package trust

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	maxStoreBytes = 4 << 20
	maxEntries    = 16 // per directory
	// envFile lists the variables as NAME=VALUE lines, for programs that were already running.
	envFile     = "/.paddock/trust/env"
	sudoersFile = "/etc/sudoers.d/paddock-trust"
	runDir      = "/run/paddock-ca"
	buildDir    = "/.paddock/trust"
	anchorName  = "paddock.crt"
)

// systemStores are the distributions' bundles, and the directories from which their tools rebuild them.
var systemStores = []struct{ bundle, anchors string }{
	{"/etc/ssl/certs/ca-certificates.crt", ""},                                                // Debian, Ubuntu, Alpine, Arch
	{"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "/etc/pki/ca-trust/source/anchors"}, // Fedora, RHEL
	{"/etc/pki/tls/certs/ca-bundle.crt", ""},
	{"/etc/ssl/ca-bundle.pem", "/etc/pki/trust/anchors"}, // SUSE
	{"/etc/ssl/cert.pem", ""},
}

// ownDirs are tried in order for the files that Install adds. From the first, Debian's and Alpine's
// packages take *.crt, even if they are installed later. The second is for when the first is read-only or a user's.
var ownDirs = []string{"/usr/local/share/ca-certificates", runDir}

var (
	// bundleVariables replace a program's roots, and extraVariables add to them.
	bundleVariables = []string{
		"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "PIP_CERT", "GIT_SSL_CAINFO", "AWS_CA_BUNDLE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH",
		"HTTPLIB2_CA_CERTS", "CARGO_HTTP_CAINFO", "NIX_SSL_CERT_FILE", "HEX_CACERTS_PATH", "PERL_LWP_SSL_CA_FILE", "CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE",
	}
	extraVariables = []string{"NODE_EXTRA_CA_CERTS", "DENO_CERT"}
	// overrides has the variable, earlier in the list, that a program reads when its own is not set.
	overrides = map[string]string{
		"CARGO_HTTP_CAINFO": "SSL_CERT_FILE", "NIX_SSL_CERT_FILE": "SSL_CERT_FILE", "PERL_LWP_SSL_CA_FILE": "SSL_CERT_FILE",
		"CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE": "REQUESTS_CA_BUNDLE",
	}
)

// Files is the file API of a guest.
type Files interface {
	Stat(ctx context.Context, path, user string) (*envdpb.EntryInfo, error)
	ReadFile(context.Context, *hostpb.ReadFileRequest) (io.ReadCloser, *hostpb.ReadFileResponse, error)
	WriteFile(ctx context.Context, t *hostpb.WriteFileTarget, user string, data io.Reader) (*hostpb.WriteFileResponse, error)
	ListDirectory(context.Context, *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error)
}

// Sandbox is where a certificate is installed.
type Sandbox struct {
	Files  Files
	Envs   map[string]string // of the image and the request
	Mounts []string          // directories that outlive the sandbox, and that Install leaves alone
	// Fresh says that no program has run yet. Only then does Install write where other users than root
	// may have put a symbolic link, which the file API would follow with root's rights.
	Fresh bool
	// Build says that the sandbox's files are the base of an image, which a build step may copy or upgrade.
	// Install then adds to the stores that exist, and keeps its other files in buildDir.
	Build bool
	// HasRecording says that the sandbox records its downloads, or with Replays that it replays them.
	HasRecording, Replays bool

	seen map[string]*envdpb.EntryInfo // by path, during one Install; nil for what was missing
}

// Install adds the certificates in PEM text to the sandbox's trust stores, and returns the environment
// variables that its programs need. It is idempotent.
func (s Sandbox) Install(ctx context.Context, text []byte) (envs map[string]string, err error) {
	var certificates []*x509.Certificate
	var ca []byte // nothing else may enter the sandbox
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certificates, ca = append(certificates, c), append(ca, encode(c.Raw)...)
	}
	if ca == nil {
		return nil, errors.New("the CA is not a PEM certificate")
	}
	s.seen = map[string]*envdpb.EntryInfo{}
	anchor, err := s.writeOwn(ctx, anchorName, ca)
	if err != nil {
		return nil, err
	}
	bundle, err := s.extendBundles(ctx, ca)
	if err != nil {
		return nil, err
	}
	envs = map[string]string{}
	for _, name := range slices.Concat(bundleVariables, extraVariables) {
		switch custom := s.read(ctx, s.Envs[name]); {
		case custom != nil && lacking(custom, ca) == nil:
			envs[name] = s.Envs[name]
		case custom != nil:
			if envs[name], err = s.writeOwn(ctx, "paddock-"+name+".pem", join(custom, ca)); err != nil {
				return nil, err
			}
		case slices.Contains(extraVariables, name):
			envs[name] = anchor
		default:
			envs[name] = cmp.Or(envs[overrides[name]], bundle)
		}
	}
	hasJava := s.extendJava(ctx, certificates)
	var settings map[string]string
	if s.HasRecording {
		settings = s.prepareRecording(ctx, bundle, hasJava)
	}
	s.shareVariables(ctx, envs, settings)
	maps.Copy(envs, settings)
	if s.Build {
		return envs, ctx.Err()
	}
	s.addHashedNames(ctx, certificates)
	s.extendChromium(ctx, certificates)
	s.extendFirefox(ctx, s.separateFiles(ctx, anchor, certificates))
	homes := s.homes(ctx)
	s.createNSS(ctx, certificates, homes)
	s.extendPythons(ctx, ca, slices.Sorted(maps.Keys(homes)))
	return envs, ctx.Err()
}

func encode(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// separateFiles returns the path of a file for each certificate, for programs that read only one from a file.
func (s Sandbox) separateFiles(ctx context.Context, anchor string, certificates []*x509.Certificate) (paths []string) {
	paths = []string{anchor}
	for i, c := range certificates[1:] {
		paths = append(paths, fmt.Sprintf("/.paddock/trust/ca-%d.crt", i+2))
		s.offer(ctx, paths[i+1], encode(c.Raw))
	}
	return paths
}

// extendJava reports whether the sandbox has any Java trust store.
func (s Sandbox) extendJava(ctx context.Context, certificates []*x509.Certificate) (found bool) {
	for _, name := range s.javaStores(ctx) {
		store, changed := s.read(ctx, name), false
		found = found || store != nil
		for _, c := range certificates {
			if next := addToKeystore(store, c.Raw); next != nil {
				store, changed = next, true
			}
		}
		if changed {
			_ = s.write(ctx, name, store) // it may be read-only, which must not stop other programs
		}
	}
	return found
}

// extendBundles adds ca to the system's bundles, and returns the path of one that has it.
func (s Sandbox) extendBundles(ctx context.Context, ca []byte) (bundle string, _ error) {
	var roots []byte
	for _, store := range systemStores {
		text := s.read(ctx, store.bundle)
		if text == nil {
			continue
		}
		if roots = text; lacking(text, ca) == nil || s.write(ctx, store.bundle, join(text, ca)) == nil {
			bundle = cmp.Or(bundle, store.bundle)
		}
		if store.anchors != "" {
			_ = s.write(ctx, path.Join(store.anchors, anchorName), ca) // only a rebuild of the bundle needs it
		}
	}
	if s.Build { // a step may install or rebuild the bundle, or replace it
		if at, err := s.locate(ctx, path.Dir(ownDirs[0])); err == nil && at.entry != nil {
			_ = s.write(ctx, path.Join(ownDirs[0], anchorName), ca) // the variables do not need it
		}
	} else if bundle != "" {
		return bundle, nil
	}
	if roots == nil { // with the CA alone, programs that bring their own roots would lose them
		roots = hostRoots()
	}
	return s.writeOwn(ctx, "paddock-bundle.pem", join(roots, ca))
}

// hostRoots returns the certificates of the host's bundle, if it has one.
func hostRoots() (roots []byte) {
	for _, store := range systemStores {
		text, _ := os.ReadFile(store.bundle) // most do not exist
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "CERTIFICATE" {
				roots = append(roots, pem.EncodeToMemory(block)...)
			}
		}
		if roots != nil {
			break
		}
	}
	return roots
}

// lacking returns the certificates of ca that bundle does not have.
func lacking(bundle, ca []byte) (missing []byte) {
	for block, rest := pem.Decode(ca); block != nil; block, rest = pem.Decode(rest) {
		if text := encode(block.Bytes); !bytes.Contains(bundle, text) {
			missing = append(missing, text...)
		}
	}
	return missing
}

func join(bundle, ca []byte) []byte {
	if ca = lacking(bundle, ca); ca == nil {
		return bundle
	}
	return slices.Concat(bundle, []byte("\n"), ca)
}

// javaStores returns the paths where a JDK may have its roots.
func (s Sandbox) javaStores(ctx context.Context) []string {
	homes := []string{s.Envs["JAVA_HOME"]}
	for _, dir := range []string{"/usr/lib/jvm", "/usr/lib64/jvm", "/usr/java", "/opt/java"} {
		homes = append(homes, s.list(ctx, dir, "")...)
	}
	stores := []string{"/etc/ssl/certs/java/cacerts"}
	for _, home := range homes {
		stores = append(stores, path.Join(home, "lib/security/cacerts"), path.Join(home, "jre/lib/security/cacerts"))
	}
	return stores
}

// homes returns the owners of home directories, by path.
func (s Sandbox) homes(ctx context.Context) map[string]string {
	homes := map[string]string{"/root": "root"}
	if s.Fresh {
		accounts := string(s.read(ctx, "/etc/passwd"))
		for _, e := range s.entries(ctx, "/home", "") {
			if home := path.Join("/home", e.GetName()); strings.Contains(accounts, ":"+home+":") {
				homes[home] = e.GetOwner()
			}
		}
	}
	return homes
}

// entries returns the first entries of a directory whose names start with prefix and are longer.
func (s Sandbox) entries(ctx context.Context, dir, prefix string) []*hostpb.DirectoryEntry {
	if !path.IsAbs(dir) {
		return nil
	}
	page, _ := s.Files.ListDirectory(ctx, &hostpb.ListDirectoryRequest{Path: dir, User: "root", After: prefix, Limit: maxEntries}) // most do not exist
	return slices.DeleteFunc(page.GetEntries(), func(e *hostpb.DirectoryEntry) bool { return !strings.HasPrefix(e.GetName(), prefix) })
}

// list returns the paths of entries.
func (s Sandbox) list(ctx context.Context, dir, prefix string) (paths []string) {
	for _, e := range s.entries(ctx, dir, prefix) {
		paths = append(paths, path.Join(dir, e.GetName()))
	}
	return paths
}

// exists is false only for a file that is known to be missing, so that no failure lets a new file replace a user's.
func (s Sandbox) exists(ctx context.Context, name string) bool {
	body, _, err := s.Files.ReadFile(ctx, &hostpb.ReadFileRequest{Path: name, User: "root"})
	if err == nil {
		defer body.Close()
	}
	return !errors.Is(err, fault.FileNotFound)
}

// read returns nil if name is not the absolute path of a readable, non-empty file of a plausible size.
func (s Sandbox) read(ctx context.Context, name string) []byte {
	if !path.IsAbs(name) {
		return nil
	}
	body, _, err := s.Files.ReadFile(ctx, &hostpb.ReadFileRequest{Path: name, User: "root"})
	if err != nil {
		return nil
	}
	defer body.Close()
	data, err := io.ReadAll(io.LimitReader(body, maxStoreBytes+1))
	if err != nil || len(data) == 0 || len(data) > maxStoreBytes {
		return nil
	}
	return data
}

// offer writes a file that only some programs need, unless it is current.
func (s Sandbox) offer(ctx context.Context, name string, data []byte) {
	if s.Fresh && s.empty(ctx, name) || !bytes.Equal(s.read(ctx, name), data) { // the write reuses what empty finds
		_ = s.write(ctx, name, data) // it may be read-only, which must not stop other programs
	}
}

// writeOwn stores a file in the first of ownDirs that takes it, and returns its path. It does not
// rewrite a current file, so a sandbox whose disk is full keeps its trust after a resume.
func (s Sandbox) writeOwn(ctx context.Context, name string, data []byte) (at string, err error) {
	dirs := ownDirs
	if s.Build {
		dirs = []string{buildDir}
	}
	for _, dir := range dirs {
		if at = path.Join(dir, name); bytes.Equal(s.read(ctx, at), data) {
			return at, nil
		}
		if err = s.write(ctx, at, data); err == nil {
			break
		}
	}
	return at, err
}
