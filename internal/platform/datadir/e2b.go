package datadir

import "path/filepath"

const (
	e2bClientFile   = "cli-e2b.json"
	proxyClientFile = "cli-proxy.json"
)

// WriteE2BClient is WriteClient for the E2B API.
func (d *Dir) WriteE2BClient(c Client) error {
	return writeClient(filepath.Join(d.Path, e2bClientFile), c)
}

// WriteProxyClient is WriteClient for the proxy.
func (d *Dir) WriteProxyClient(c Client) error {
	return writeClient(filepath.Join(d.Path, proxyClientFile), c)
}

// ReadE2BClient is ReadClient for the E2B API.
func ReadE2BClient(path string) (Client, error) {
	return readClient(filepath.Join(path, e2bClientFile))
}

// ReadProxyClient is ReadClient for the proxy.
func ReadProxyClient(path string) (Client, error) {
	return readClient(filepath.Join(path, proxyClientFile))
}
