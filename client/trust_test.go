package client_test

import (
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
)

func TestTrustCAReadsEveryEncoding(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	file := filepath.Join(t.TempDir(), "ca.crt")
	for name, text := range textfiletest.Forms(string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		trust, err := client.TrustCA(file)
		if err == nil {
			_, err = server.Certificate().Verify(x509.VerifyOptions{Roots: trust.RootCAs})
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
