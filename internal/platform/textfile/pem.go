package textfile

import (
	"crypto/tls"
	"io"
	"strings"
)

// normalizePEM returns PEM text in the form that encoding/pem needs. That package silently skips a block unless
// its markers are alone on their lines, and a bundle is often joined from files in different encodings.
// PEM is ASCII, so removing the zero bytes and the byte order marks decodes any mix of them.
func normalizePEM(raw []byte) []byte {
	text := strings.NewReplacer("\x00", "", BOM, "\n", "\xff\xfe", "\n", "\xfe\xff", "\n").Replace(string(raw))
	return []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n", "----------BEGIN ", "-----\n-----BEGIN ", "-----#", "-----\n#").Replace(text))
}

// ReadPEM reads a file of certificates or keys, in a form in which encoding/pem finds every block.
func ReadPEM(path string) ([]byte, error) {
	raw, err := readFile(path, func(r io.Reader) io.Reader { return r })
	return normalizePEM(raw), err
}

// KeyPair is tls.LoadX509KeyPair with ReadPEM.
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
