package rootfs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/tarfile"
)

const (
	maxCA     = 1 << 20 // size of the injected certificates
	maxBundle = 8 << 20 // size of a bundle to append to
	maxStores = 16      // Java trust stores listed in the receipt
)

// anchors lists where each distribution family keeps local CA certificates. An anchor is written if any of
// its markers exists.
var anchors = []struct {
	path    string
	markers []string
}{
	{"usr/local/share/ca-certificates/paddock.crt", []string{"usr/local/share/ca-certificates", "usr/share/ca-certificates", "etc/ca-certificates.conf", "etc/debian_version", "etc/alpine-release"}},
	{"etc/pki/ca-trust/source/anchors/paddock.crt", []string{"etc/pki/ca-trust"}},
	{"etc/pki/trust/anchors/paddock.crt", []string{"etc/pki/trust/anchors"}},
}

// defaultBundle is created if the image has no bundle. Most programs look there first.
const defaultBundle = "etc/ssl/certs/ca-certificates.crt"

// bundles lists the well-known CA bundle paths.
var bundles = []string{
	defaultBundle,
	"etc/ssl/cert.pem",
	"etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
	"etc/pki/tls/certs/ca-bundle.crt",
	"etc/ssl/ca-bundle.pem",
	"var/lib/ca-certificates/ca-bundle.pem",
}

// readCA reads the certificates to inject. It returns fault.InvalidInput unless the file contains only PEM
// certificates.
func readCA(file string) ([]byte, error) {
	info, err := os.Stat(file)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "egress certificate %s", file)
	}
	if info.Size() > maxCA {
		return nil, fault.New(fault.InvalidInput, "egress certificate %s has %d bytes, the limit is %d", file, info.Size(), maxCA)
	}
	b, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "egress certificate %s", file)
	}
	var out []byte
	for rest := b; len(bytes.TrimSpace(rest)) > 0; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil || block.Type != "CERTIFICATE" {
			return nil, fault.New(fault.InvalidInput, "egress certificate %s must contain only PEM certificates", file)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fault.Wrap(fault.InvalidInput, err, "egress certificate %s", file)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
	}
	if len(out) == 0 {
		return nil, fault.New(fault.InvalidInput, "egress certificate %s contains no certificate", file)
	}
	return out, nil
}

// installCA adds the certificates to the image's trust stores. Stores that cannot be updated are skipped
// and listed in the receipt.
func (i *injector) installCA(ca []byte) error {
	for _, a := range anchors {
		if !slices.ContainsFunc(a.markers, i.has) {
			continue
		}
		if err := i.writeCertificate(a.path, ca); err != nil {
			return err
		}
	}
	seen := map[nodeID]bool{}
	for _, b := range bundles {
		id, err := i.tree.follow(b)
		if err != nil || id == 0 {
			continue
		}
		n := i.tree.dirent(id).node
		if !i.tree.node(n).is(modeRegular) || seen[n] {
			continue // not a file, or already updated under another name
		}
		seen[n] = true
		if err := i.appendToBundle(n, i.tree.path(id), ca); err != nil {
			return err
		}
	}
	if len(seen) == 0 {
		if err := i.writeCertificate(defaultBundle, ca); err != nil {
			return err
		}
	}
	i.reportJavaStores()
	return nil
}

func (i *injector) has(path string) bool {
	id, err := i.tree.follow(path)
	return err == nil && id != 0
}

// writeCertificate writes ca as a separate file.
func (i *injector) writeCertificate(path string, ca []byte) error {
	real, old := i.realPath(path)
	how := "created"
	if old {
		how = "replaced"
	}
	err := i.put(tarfile.Entry{Name: path, Mode: 0o644, Size: int64(len(ca))}, bytes.NewReader(ca))
	if errors.Is(err, fault.LayerPath) { // the image has something else in the way
		i.skipped = append(i.skipped, fmt.Sprintf("%s: %v", path, err))
		return nil
	}
	if err != nil {
		return err
	}
	i.injected = append(i.injected, Injected{Path: real, What: "ca", How: how})
	return nil
}

// appendToBundle appends the certificates to a bundle that lacks them.
func (i *injector) appendToBundle(n nodeID, path string, ca []byte) error {
	if size := i.size(n); size > maxBundle {
		i.skipped = append(i.skipped, fmt.Sprintf("%s: has %d bytes, the limit is %d", path, size, maxBundle))
		return nil
	}
	body, err := i.read(n)
	if err != nil {
		return fault.Wrap(fault.BuildFailed, err, "read %s back", path)
	}
	if bytes.Contains(body, ca) {
		i.injected = append(i.injected, Injected{Path: path, What: "ca", How: "present"})
		return nil
	}
	if len(body) > 0 && body[len(body)-1] != '\n' {
		body = append(body, '\n')
	}
	if err := i.rewrite(n, append(body, ca...)); err != nil {
		return err
	}
	i.injected = append(i.injected, Injected{Path: path, What: "ca", How: "appended"})
	return nil
}

// realPath resolves the directory of path, and reports whether the entry exists.
func (i *injector) realPath(path string) (string, bool) {
	dir, base := splitPath(path)
	p, err := i.tree.resolve(dir)
	if err != nil {
		return path, false
	}
	parts := append(slices.Clone(p.missing), base)
	real := i.tree.path(direntID(i.tree.node(p.dir).words[1]))
	for _, part := range parts {
		if real != "" {
			real += "/"
		}
		real += part
	}
	return real, len(p.missing) == 0 && i.tree.lookup(p.dir, base) != 0
}

// reportJavaStores lists Java trust stores as skipped, because they are not PEM.
func (i *injector) reportJavaStores() {
	found := 0
	for id := direntID(1); uint32(id) < i.tree.dirents.end(); id++ {
		nm := i.tree.dirent(id)
		if nm.node == 0 || !i.tree.node(nm.node).is(modeRegular) || string(i.tree.textOf(nm)) != "cacerts" {
			continue
		}
		if found++; found <= maxStores {
			i.skipped = append(i.skipped, "java: not written: "+i.tree.path(id))
		}
	}
	if found > maxStores {
		i.skipped = append(i.skipped, fmt.Sprintf("java: not written: %d more stores", found-maxStores))
	}
}
