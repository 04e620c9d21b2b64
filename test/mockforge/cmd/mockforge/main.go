// Command mockforge serves package mockforge's GitHub for the browser tests, with the repository
// acme/site. When it is ready, it writes forge.json into -dir, with the repository's url and dir, a
// token that may push, and the caFile that verifies the server.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/mockforge"
)

// process stands in for a test, with the methods that the mock's setup calls. Whoever started the
// process removes dir.
type process struct {
	testing.TB
	dir string
}

func (process) Helper()                           {}
func (process) Cleanup(func())                    {}
func (process) Fatal(args ...any)                 { log.Fatal(args...) }
func (process) Fatalf(format string, args ...any) { log.Fatalf(format, args...) }

func (p process) TempDir() string {
	dir, err := os.MkdirTemp(p.dir, "forge-")
	if err != nil {
		log.Fatal(err)
	}
	return dir
}

func main() {
	var p process
	flag.StringVar(&p.dir, "dir", ".", "directory for the repository and forge.json")
	testing.Init() // the mock asks whether -short is set
	flag.Parse()
	forge := mockforge.New(p, "github")
	repo := forge.Create(p, "acme/site", mockforge.Options{})
	state, err := json.Marshal(map[string]string{"url": repo.URL, "dir": repo.Dir, "token": forge.WriteToken, "caFile": forge.CAFile})
	if err == nil {
		err = os.WriteFile(filepath.Join(p.dir, "forge.json"), state, 0o600)
	}
	if err != nil {
		log.Fatal(err)
	}
	select {}
}
