// Package enroll is a host's side of joining a cluster: it keeps the host's key, which never leaves
// the machine, and gets certificates for it from the master.
package enroll

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const (
	timeout = time.Minute
	// pendingKeyFile holds a key that the master may or may not have accepted.
	pendingKeyFile = "host.key.pending"
)

// Options says which host joins which cluster.
type Options struct {
	Master  string // https URL
	Token   config.Secret
	HostID  string
	DataDir string
	CAFile  string // if set, it is trusted instead of the CA that Token names

	now func() time.Time // nil: time.Now
}

// Joined is what the cubelet's configuration needs besides tls.enabled.
type Joined struct {
	Master  string `json:"master"`  // master.addr
	HostID  string `json:"node_id"` // cubelet.node_id
	LocalIP string `json:"host_ip"` // cubelet.host_ip: the address from which this machine reached the master
}

// ReadToken returns the token given directly or in a file, where "-" is stdin.
func ReadToken(token, file string, stdin io.Reader) (config.Secret, error) {
	if (token == "") == (file == "") {
		return "", fault.New(fault.InvalidInput, "specify either --token or --token-file; `paddock host token` creates a token")
	}
	text, err := []byte(token), error(nil)
	if file == "-" {
		text, err = textfile.ReadAll(stdin, 4096)
	} else if file != "" {
		text, err = textfile.ReadFile(file)
	}
	if err != nil {
		return "", fault.Wrap(fault.InvalidInput, err, "--token-file")
	}
	return config.Secret(strings.TrimSpace(string(text))), nil
}

// CheckToken returns fault.InvalidInput unless token has the form of those from `paddock host token`.
func CheckToken[T ~string](token T) error {
	if mtls.PinnedCA(config.Secret(token)) == "" {
		return &fault.Error{Code: fault.InvalidInput, Message: "the join token is malformed or incomplete", Remedy: "copy the whole token from `paddock host token`; it begins with pdj1."}
	}
	return nil
}

// Join stores the cluster's CA, a key and its certificate in the data directory. It sends the token
// only to a master of the CA that the token names. Repeating it does not use up another token.
func Join(ctx context.Context, o Options) (Joined, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	u, err := url.Parse(o.Master)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return Joined{}, fault.New(fault.InvalidInput, "address of the master: must be a URL such as https://10.0.0.1:8089")
	}
	if o.CAFile == "" {
		err = CheckToken(o.Token)
	}
	if err = cmp.Or(err, mtls.CheckHostID(o.HostID)); err != nil {
		return Joined{}, err
	}
	if _, err := os.Stat(o.path(mtls.CAKeyFile)); err == nil {
		return Joined{}, &fault.Error{Code: fault.StateConflict, Message: o.DataDir + " has a master's CA", Remedy: "join with another data directory; a cubelet that shares the master's needs no join"}
	}
	roots, localIP, err := o.findCA(ctx, u)
	if err != nil {
		return Joined{}, err
	}
	if _, err := datadir.Open(o.DataDir); err != nil {
		return Joined{}, err
	}
	return Joined{Master: strings.TrimRight(o.Master, "/"), HostID: o.HostID, LocalIP: localIP}, o.obtain(ctx, roots)
}

func (o Options) path(name string) string { return filepath.Join(config.TLSDir(o.DataDir), name) }

// obtain renews the certificate of the host's key. If there is no key or the master refuses it, the
// host joins with the token and a new key, so that a revoked key never becomes valid again.
func (o Options) obtain(ctx context.Context, roots *x509.CertPool) error {
	master := roleapi.NewHostClient(o.Master, "")
	master.HTTP = apicall.NewHTTPClient(&tls.Config{MinVersion: tls.VersionTLS13, ServerName: mtls.ControlName, RootCAs: roots, Time: o.now})
	defer master.HTTP.CloseIdleConnections()

	key, err := os.ReadFile(o.path(mtls.HostKeyFile))
	if err == nil {
		if err = o.request(ctx, master, key, ""); !isRejected(err) || o.Token == "" {
			return err
		}
	} else if !errors.Is(err, os.ErrNotExist) {
		return dataDirError(err)
	}
	if key, err = o.pendingKey(); err != nil {
		return dataDirError(err)
	}
	if err = o.request(ctx, master, key, o.Token); err == nil || isRejected(err) {
		_ = os.Remove(o.path(pendingKeyFile)) // the outcome is known; a leftover is harmless
	}
	return err
}

// isRejected reports whether the master rejected a request.
func isRejected(err error) bool {
	return errors.Is(err, fault.JoinRejected) || errors.Is(err, fault.HostIDTaken) || errors.Is(err, fault.HostRevoked)
}

func dataDirError(err error) error {
	return fault.Wrap(fault.DataDirUnusable, err, "the host's key and certificate")
}

// pendingKey stores the key before the master sees it, so that a lost response does not lose the id.
func (o Options) pendingKey() ([]byte, error) {
	path := o.path(pendingKeyFile)
	key, err := os.ReadFile(path)
	if !errors.Is(err, os.ErrNotExist) {
		return key, err
	}
	if _, key, err = certs.NewKey(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	return key, atomicfile.Replace(path, key)
}

// request asks for a certificate of keyPEM and stores both.
func (o Options) request(ctx context.Context, master *roleapi.HostClient, keyPEM []byte, token config.Secret) error {
	block, _ := pem.Decode(keyPEM)
	if block == nil {
		return dataDirError(errors.New("the key in " + o.path("") + " is not PEM"))
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return dataDirError(err)
	}
	csr, err := mtls.NewHostRequest(o.HostID, key)
	if err != nil {
		return err
	}
	issued, err := master.Certificate(ctx, roleapi.HostCertificateRequest{CSR: csr, Token: token.Reveal()})
	if err != nil {
		return err
	}
	if _, err := tls.X509KeyPair([]byte(issued.Certificate), keyPEM); err != nil || !x509.NewCertPool().AppendCertsFromPEM([]byte(issued.CA)) {
		return fault.New(fault.PeerUnavailable, "the master at %s returned an unusable certificate", o.Master)
	}
	for _, f := range [][2]string{{mtls.CAFile, issued.CA}, {mtls.HostKeyFile, string(keyPEM)}, {mtls.HostCertFile, issued.Certificate}} {
		if err := atomicfile.Replace(o.path(f[0]), []byte(f[1])); err != nil {
			return dataDirError(err)
		}
	}
	return nil
}
