// Package login stores the server that `paddock login` chose, in the user's configuration directory.
package login

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const (
	fileName = "login.json"
	caName   = "login-ca.crt"
)

// Login is a server and the key for it. The key must not be sent to any other address.
type Login struct {
	Address string `json:"address"`
	APIKey  string `json:"api_key"`
	CA      string `json:"ca,omitempty"` // PEM; trusted in addition to the system's authorities
	// InsecureHTTP records that the user has agreed to send the key without TLS.
	InsecureHTTP bool `json:"insecure_http,omitempty"`
}

// ParseAddress validates a server's URL and returns its canonical form. Errors omit the text,
// which may hold a secret.
func ParseAddress(text string) (string, error) {
	bad := func(why string) error {
		return &fault.Error{Code: fault.InvalidInput, Message: "the server's URL " + why, Remedy: "use the master's URL, such as https://paddock.example.com:8089"}
	}
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return "", bad("must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return "", bad("must have a port from 1 to 65535")
	}
	if u.User != nil || strings.ContainsAny(text, "?#") {
		return "", bad("must have no user, password, query or fragment")
	}
	u.Host = strings.TrimSuffix(strings.ToLower(u.Host), map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	return strings.TrimSuffix(strings.TrimRight(u.String(), "/"), consoleSuffix(u)), nil
}

// consoleSuffix returns what to remove from a URL that was copied from the web console.
func consoleSuffix(u *url.URL) string {
	if path := strings.TrimRight(u.EscapedPath(), "/"); strings.HasPrefix(path+"/", "/ui/") {
		return path
	}
	return ""
}

// Matches reports whether address is the login's.
func (l *Login) Matches(address string) bool {
	address, err := ParseAddress(address)
	return err == nil && address == l.Address
}

// ReadCA returns the certificates in a PEM file, without any private key.
func ReadCA(file string) (string, error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return "", fault.Wrap(fault.InvalidInput, err, "CA file")
	}
	var certificates []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	if !x509.NewCertPool().AppendCertsFromPEM(certificates) {
		return "", fault.New(fault.InvalidInput, "CA file %s has no PEM certificate", file)
	}
	return string(certificates), nil
}

// TLS returns the configuration that trusts the server, or nil for the default one.
func (l *Login) TLS() *tls.Config {
	return apicall.Trust([]byte(l.CA))
}

func pathOf(name string) (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "paddock", name), err
}

// find returns the path of the login file, or "". A process may have no home directory, or that of
// another user, and then it has no login.
func find() string {
	file, err := pathOf(fileName)
	if err == nil {
		_, err = os.Lstat(file)
	}
	if err != nil {
		return ""
	}
	return file
}

// Load returns the stored login, or nil if there is none.
func Load() (*Login, error) {
	file := find()
	if file == "" {
		return nil, nil
	}
	l, err := read(file)
	if err != nil {
		return nil, &fault.Error{Code: fault.BadConfig, Message: "login file " + file + ": " + err.Error(), Remedy: "replace it with `paddock login URL`, or remove it with `paddock logout`"}
	}
	return l, nil
}

func read(file string) (*Login, error) {
	text, err := textfile.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var l Login
	if err := json.Unmarshal(text, &l); err != nil {
		return nil, input.JSONError(err)
	}
	l.APIKey = strings.TrimSpace(l.APIKey)
	switch l.Address, err = ParseAddress(l.Address); {
	case err != nil:
		return nil, errors.New("address must be an https:// or http:// URL")
	case l.APIKey == "" || strings.ContainsFunc(l.APIKey, unicode.IsControl):
		return nil, errors.New("api_key must be a key on one line")
	case l.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(l.CA)):
		return nil, errors.New("ca has no PEM certificate")
	}
	return &l, nil
}

// Save replaces the stored login, and returns its path.
func (l *Login) Save() (string, error) {
	text, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return "", err
	}
	return write(fileName, append(text, '\n'))
}

// ExportCA writes the CA to a file for other programs, and returns its path.
func (l *Login) ExportCA() (string, error) { return write(caName, []byte(l.CA)) }

func write(name string, content []byte) (string, error) {
	file, err := pathOf(name)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err == nil {
		err = atomicfile.Replace(file, content)
	}
	return file, directoryError(err, "save "+name)
}

// Remove deletes the stored login, even a damaged one, and reports whether there was one.
func Remove() (bool, error) {
	file := find()
	if file == "" {
		return false, nil
	}
	err := errors.Join(os.Remove(file), ignore.NotExist(os.Remove(filepath.Join(filepath.Dir(file), caName))))
	return true, directoryError(err, "remove the login")
}

func directoryError(err error, doing string) error {
	if err == nil {
		return nil
	}
	return &fault.Error{Code: fault.BadConfig, Message: doing, Cause: err, Remedy: "check that your configuration directory is writable"}
}
