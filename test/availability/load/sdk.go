package load

import (
	"bufio"
	_ "embed" // for the script
	"encoding/json"
	"os"

	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/e2b/rig"
)

//go:embed sdk.py
var sdkScript string

// SDKResult is what a program on E2B's Python SDK saw.
type SDKResult struct {
	Calls    int
	Failures []string
}

func (l *Load) startSDK() {
	s := l.site
	cmd := rig.Python(l.tb, map[string]string{
		"E2B_API_KEY": s.APIKey, "E2B_API_URL": site.E2BURL, "E2B_SANDBOX_URL": site.PortsURL, "SSL_CERT_FILE": s.CertificateFile,
	}, "-c", sdkScript)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	s.Check(err)
	pipe, err := cmd.StdoutPipe()
	s.Check(err)
	s.Check(cmd.Start())
	out := bufio.NewReader(pipe)
	_, err = out.ReadString('\n')
	s.Check(err)
	l.finish = append(l.finish, func() {
		s.Check(in.Close())
		s.Check(json.NewDecoder(out).Decode(&l.result.SDK))
		s.Check(cmd.Wait())
	})
}
