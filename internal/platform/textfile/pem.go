package textfile

import (
	"crypto/tls"
	"strings"
)

// ReadPEM reads a file of certificates or keys. Package encoding/pem silently skips a block unless its markers are
// alone on their lines, so ReadPEM restores the line breaks that are lost when files are joined into a bundle.
func ReadPEM(path string) ([]byte, error) {
	raw, err := ReadFile(path)
	text := strings.ReplaceAll(string(raw), BOM, "\n")
	breaks := strings.NewReplacer("\r\n", "\n", "\r", "\n", "----------BEGIN ", "-----\n-----BEGIN ", "-----#", "-----\n#")
	return []byte(breaks.Replace(text)), err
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
