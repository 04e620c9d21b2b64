// Package trust makes the programs in a sandbox trust a certificate authority. It uses only the file
// API that every guest has, and runs no program of the image.
package trust

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const (
	maxStoreBytes = 4 << 20
	maxJDKs       = 16 // per directory
	// envFile lists the variables as NAME=VALUE lines, for programs that were already running.
	envFile    = "/.paddock/trust/env"
	anchorName = "paddock.crt"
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
// packages take *.crt, even if they are installed later. The second is for a read-only root.
var ownDirs = []string{"/usr/local/share/ca-certificates", "/run/paddock-ca"}

var (
	// bundleVariables replace a program's roots, and extraVariables add to them.
	bundleVariables = []string{"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "PIP_CERT", "GIT_SSL_CAINFO", "AWS_CA_BUNDLE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"}
	extraVariables  = []string{"NODE_EXTRA_CA_CERTS", "DENO_CERT"}
)

// Files is the file API of a guest.
type Files interface {
	ReadFile(context.Context, *hostpb.ReadFileRequest) (io.ReadCloser, *hostpb.ReadFileResponse, error)
	WriteFile(ctx context.Context, t *hostpb.WriteFileTarget, user string, data io.Reader) (*hostpb.WriteFileResponse, error)
	ListDirectory(context.Context, *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error)
}

// Sandbox is where a certificate is installed.
type Sandbox struct {
	Files  Files
	Envs   map[string]string // of the image and the request
	Mounts []string          // directories that outlive the sandbox, and that Install leaves alone
}

// Install adds a PEM certificate to the sandbox's trust stores, and returns the environment variables
// that its programs need. It is idempotent.
func (s Sandbox) Install(ctx context.Context, ca []byte) (envs map[string]string, err error) {
	block, _ := pem.Decode(ca)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("the CA is not a PEM certificate")
	}
	ca = pem.EncodeToMemory(block) // nothing else may enter the sandbox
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
		case bytes.Contains(custom, ca):
		case custom != nil:
			if envs[name], err = s.writeOwn(ctx, "paddock-"+name+".pem", join(custom, ca)); err != nil {
				return nil, err
			}
		case slices.Contains(extraVariables, name):
			envs[name] = anchor
		default:
			envs[name] = bundle
		}
	}
	for _, name := range s.javaStores(ctx) {
		if store := addToKeystore(s.read(ctx, name), block.Bytes); store != nil {
			_ = s.write(ctx, name, store) // it may be read-only, which must not stop other programs
		}
	}
	var lines []byte
	for name, value := range envs {
		lines = fmt.Appendf(lines, "%s=%s\n", name, value)
	}
	_ = s.write(ctx, envFile, lines) // likewise
	return envs, ctx.Err()
}

// extendBundles adds ca to the system's bundles, and returns the path of one that has it.
func (s Sandbox) extendBundles(ctx context.Context, ca []byte) (bundle string, _ error) {
	var roots []byte
	for _, store := range systemStores {
		text := s.read(ctx, store.bundle)
		if text == nil {
			continue
		}
		if roots = text; bytes.Contains(text, ca) || s.write(ctx, store.bundle, join(text, ca)) == nil {
			bundle = cmp.Or(bundle, store.bundle)
		}
		if store.anchors != "" {
			_ = s.write(ctx, path.Join(store.anchors, anchorName), ca) // only a rebuild of the bundle needs it
		}
	}
	if bundle != "" {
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

func join(bundle, ca []byte) []byte { return slices.Concat(bundle, []byte("\n"), ca) }

// javaStores returns the paths where a JDK may have its roots.
func (s Sandbox) javaStores(ctx context.Context) []string {
	homes := []string{s.Envs["JAVA_HOME"]}
	for _, dir := range []string{"/usr/lib/jvm", "/usr/lib64/jvm", "/usr/java", "/opt/java"} {
		page, _ := s.Files.ListDirectory(ctx, &hostpb.ListDirectoryRequest{Path: dir, User: "root", Limit: maxJDKs}) // most do not exist
		for _, e := range page.GetEntries() {
			homes = append(homes, path.Join(dir, e.GetName()))
		}
	}
	stores := []string{"/etc/ssl/certs/java/cacerts"}
	for _, home := range homes {
		stores = append(stores, path.Join(home, "lib/security/cacerts"), path.Join(home, "jre/lib/security/cacerts"))
	}
	return stores
}

// read returns nil if name is not the absolute path of a readable file of a plausible size.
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

func (s Sandbox) write(ctx context.Context, name string, data []byte) error {
	if slices.ContainsFunc(s.Mounts, func(dir string) bool { return strings.HasPrefix(name, dir+"/") }) {
		return fmt.Errorf("%s is on a mount", name)
	}
	_, err := s.Files.WriteFile(ctx, &hostpb.WriteFileTarget{Path: name}, "root", bytes.NewReader(data))
	return err
}

// writeOwn stores a file in the first of ownDirs that takes it, and returns its path. It does not
// rewrite a current file, so a sandbox whose disk is full keeps its trust after a resume.
func (s Sandbox) writeOwn(ctx context.Context, name string, data []byte) (at string, err error) {
	for _, dir := range ownDirs {
		if at = path.Join(dir, name); bytes.Equal(s.read(ctx, at), data) {
			return at, nil
		}
		if err = s.write(ctx, at, data); err == nil {
			break
		}
	}
	return at, err
}
