package mtls

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const tokenPrefix = "pdj1."

var (
	tokenPattern  = lazyregexp.New(`^pdj1\.[0-9a-f]{32}\.([0-9a-f]{64})$`)
	hostIDPattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
)

// Digest returns the SHA-256 of b in hex.
func Digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// NewJoinToken returns a random secret followed by the digest of the CA's certificate.
func (k *Keyring) NewJoinToken() (config.Secret, error) {
	ca, err := k.signer()
	if err != nil {
		return "", err
	}
	return config.Secret(id.Secret(tokenPrefix, 16) + "." + Digest(ca.Leaf.Raw)), nil
}

// PinnedCA returns the digest of the CA that a token names, or "" if NewJoinToken did not make it.
func PinnedCA(token config.Secret) string {
	if m := tokenPattern.FindStringSubmatch(token.Reveal()); m != nil {
		return m[1]
	}
	return ""
}

// ConfiguredToken returns tls.join_token or the content of tls.join_token_file, which may both be unset.
func ConfiguredToken(c config.TLS) (config.Secret, error) {
	if c.JoinTokenFile == "" {
		return c.JoinToken, nil
	}
	text, err := textfile.ReadFile(c.JoinTokenFile)
	if err != nil {
		return "", fault.Wrap(fault.BadConfig, err, "tls.join_token_file")
	}
	words := strings.Fields(string(text))
	if len(words) != 1 || len(words[0]) < 16 {
		return "", fault.New(fault.BadConfig, "tls.join_token_file: %s must hold at least 16 characters without whitespace", c.JoinTokenFile)
	}
	return config.Secret(words[0]), nil
}

// CheckHostID returns fault.InvalidInput unless a certificate can name id.
func CheckHostID(id string) error {
	if !hostIDPattern.MatchString(id) {
		return fault.New(fault.InvalidInput, "host id %.140q: must be 1-128 letters, digits, '.', '_' or '-', beginning with a letter or digit", id)
	}
	return nil
}

// HostRequest is a certificate request whose signature has been verified.
type HostRequest struct {
	HostID    string
	KeySHA256 string
	key       crypto.PublicKey
}

// NewHostRequest returns a certificate signing request as PEM.
func NewHostRequest(hostID string, key any) (string, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: hostID}}, key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), err
}

// ParseHostRequest verifies the result of NewHostRequest, or returns fault.InvalidInput. Only the key
// and the common name count; any other names that it asks for are ignored.
func ParseHostRequest(text string) (HostRequest, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return HostRequest{}, fault.New(fault.InvalidInput, "csr: must be PEM")
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return HostRequest{}, fault.Wrap(fault.InvalidInput, err, "csr")
	}
	key, ok := r.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return HostRequest{}, fault.New(fault.InvalidInput, "csr: the key must be ECDSA P-256")
	}
	if err := r.CheckSignature(); err != nil {
		return HostRequest{}, fault.Wrap(fault.InvalidInput, err, "csr")
	}
	return HostRequest{HostID: r.Subject.CommonName, KeySHA256: Digest(r.RawSubjectPublicKeyInfo), key: key}, CheckHostID(r.Subject.CommonName)
}
