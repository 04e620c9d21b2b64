package egressproxy

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	model "github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// The proxy starts here and not in a main function, so that tests and benchmarks that embed a cubelet have it too.
func init() {
	if len(os.Args) != 1 || os.Args[0] != programName {
		return
	}
	// The sockets close when the cubelet ends.
	if err := serveCommands(); !errors.Is(err, io.EOF) && !errors.Is(err, unix.ECONNRESET) && !errors.Is(err, unix.EPIPE) {
		fmt.Fprintln(os.Stderr, programName+":", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// server is the state of the proxy's process.
type server struct {
	Options
	roots     *x509.CertPool
	proxy     upstream
	http      *http.Server
	downloads *http.Server
	listeners *net.UnixConn
	sandboxes map[string]*sandbox // used only by commands
}

func serveCommands() error {
	log.SetOutput(io.Discard) // net/http logs what peers send, which may be a secret
	commands, err := unixConn(commandsFD)
	if err != nil {
		return err
	}
	s := &server{sandboxes: map[string]*sandbox{}, http: newHTTPServer(), downloads: newDownloadServer()}
	if s.listeners, err = unixConn(listenersFD); err != nil {
		return err
	}
	for in, out := json.NewDecoder(commands), json.NewEncoder(commands); ; {
		var c command
		if err := in.Decode(&c); err != nil {
			return err
		}
		r := reply{Log: map[string][]Entry{}, Positions: map[string]map[string]int{}}
		if err := s.execute(c, r); err != nil {
			r.Error = err.Error()
		}
		if err := out.Encode(r); err != nil {
			return err
		}
	}
}

func (s *server) execute(c command, r reply) error {
	sb := s.sandboxes[c.ID]
	switch {
	case c.Start != nil:
		return s.start(*c.Start)
	case c.Set != nil:
		listener, dir, err := receiveFiles(s.listeners)
		if err != nil {
			return err
		}
		if sb == nil {
			sb = newSandbox(s)
			s.sandboxes[c.ID] = sb
		}
		c.Set.Listener = listener
		if dir != nil {
			sb.useRecording(dir, *c.Set)
		}
		return sb.configure(*c.Set)
	case c.Remove && sb != nil:
		if sb.downloading.Load() > 0 {
			r.Log[c.ID] = []Entry{entryOf(errCutOff, model.IncidentDownloadFailed)}
		}
		sb.close()
		r.add(c.ID, sb)
		delete(s.sandboxes, c.ID)
	case c.Flush:
		for id, sb := range s.sandboxes {
			r.add(id, sb)
		}
		s.blameUpstream(r.Log)
	}
	return nil
}

// add reports what has happened in a sandbox since the last reply.
func (r reply) add(id string, sb *sandbox) {
	if entries := sb.ledger.take(); len(entries) > 0 {
		r.Log[id] = append(r.Log[id], entries...)
	}
	if dir := sb.recording.Load(); dir != nil {
		if positions := dir.TakePositions(); len(positions) > 0 {
			r.Positions[id] = positions
		}
	}
}

// start reads what only root may be able to read, and drops its privileges. Secrets and traffic come later.
func (s *server) start(o Options) (err error) {
	s.Options = o
	if s.proxy, err = o.upstream(); err != nil {
		return err
	}
	if s.roots, err = x509.SystemCertPool(); err != nil {
		return fmt.Errorf("load the host's root certificates: %w", err)
	}
	s.roots.AppendCertsFromPEM(o.ExtraRoots)
	s.roots.AppendCertsFromPEM(o.Exit.CA)
	_ = os.WriteFile("/proc/self/comm", []byte(programName), 0) // only for ps and top
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(network.ProxyGID), syscall.Setuid(network.ProxyUID)); err != nil {
		return fmt.Errorf("change to user %d: %w", network.ProxyUID, err)
	}
	// No core dump, and no access to this memory by other processes of the user. Setuid resets the flag.
	return errors.Join(unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{}), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
}
