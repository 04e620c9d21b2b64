package runs

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/proxy"

	"github.com/paddock-dev/paddock/test/service"
)

// describeTree lists the names, modes, times and contents below dir.
func (r sshRig) describeTree(dir string) string {
	var b strings.Builder
	r.Check(fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		body, _ := os.ReadFile(filepath.Join(dir, name)) // a directory has none
		fmt.Fprintf(&b, "%s %s %d %x\n", name, info.Mode(), info.ModTime().Unix(), sha256.Sum256(body))
		return nil
	}))
	return b.String()
}

func sshCopies(r sshRig) {
	tree := filepath.Join(r.t.TempDir(), "tree")
	r.Check(os.MkdirAll(filepath.Join(tree, "private"), 0o700))
	r.Check(os.WriteFile(filepath.Join(tree, "large.bin"), []byte(randomText(3<<20+1)), 0o640))
	r.Check(os.WriteFile(filepath.Join(tree, "private", "naïve name.sh"), []byte("a\r\nb\x00"), 0o755))
	r.Check(os.WriteFile(filepath.Join(tree, "empty"), nil, 0o444))
	for _, name := range []string{"large.bin", "private/naïve name.sh", "empty", "private", "."} {
		r.Check(os.Chtimes(filepath.Join(tree, name), time.Unix(1e9, 0), time.Unix(1e9, 0)))
	}
	for i, tool := range [][]string{{"scp", "-rp", "-s"}, {"scp", "-rp", "-O"}, {"rsync", "-a", "--no-o", "--no-g"}} {
		remote, back, slash := fmt.Sprintf("dev@%s:copy%d", r.host, i), filepath.Join(r.t.TempDir(), fmt.Sprint("copy", i)), ""
		if tool[0] == "rsync" {
			slash = "/"
		}
		r.must(tool[0], append(tool[1:], tree+slash, remote)...)
		r.must(tool[0], append(tool[1:], remote+slash, back)...)
		wantEqual(r.t, fmt.Sprint(tool), r.describeTree(back), r.describeTree(tree))
	}
	wantEqual(r.t, "owners", r.must("ssh", r.host, "stat -c %u /tmp/copy?/large.bin"), "1001\n1001\n1001\n")
}

func sshSFTP(r sshRig) {
	dir := r.t.TempDir()
	for name, body := range map[string]string{"half": "first ", "whole": "first second", "batch": `
		mkdir work
		cd work
		put half a
		reput whole a
		put half b
		rename a b
		chmod 600 b
		chown 1001 b
		ln -s b soft
		ln b hard
		get soft back
		mkdir gone
		rmdir gone
		rm hard
		-get missing
		pwd
		df .
		ls -ln
	`} {
		r.Check(os.WriteFile(filepath.Join(dir, name), []byte(body), 0o644))
	}
	cmd := r.command("sftp", "-b", "batch", r.host)
	cmd.Dir = dir
	result := r.Exec(cmd)
	wantEqual(r.t, "status", result.Code, 0)
	wantContains(r.t, result.Stdout+result.Stderr, "not found", "directory: /root/work", "%Capacity", "-rw-------", "lrwxrwxrwx")
	back, err := os.ReadFile(filepath.Join(dir, "back"))
	r.Check(err)
	wantEqual(r.t, "content", string(back), "first second")
	wantEqual(r.t, "files", r.must("ssh", r.host, "cd work; stat -c '%N %u' *"), "b 1001\n'soft' -> 'b' 0\n")
}

// sshForwarding sends connections into the sandbox with -L and -D, to listeners of -R that lead back out.
// The sandbox does not expose their port.
func sshForwarding(r sshRig) {
	t := r.t
	echo, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	r.Check(err)
	defer echo.Close()
	go func() {
		for conn, err := echo.Accept(); err == nil; conn, err = echo.Accept() {
			go func() { // responds only after a half-close; the client checks the result
				defer conn.Close()
				request, _ := io.ReadAll(conn)
				_, _ = conn.Write(request)
			}()
		}
	}()
	local, socket, refused, socks := service.FreeAddr(t), service.FreeAddr(t), service.FreeAddr(t), service.FreeAddr(t)
	session, closeInput := r.start("-o", "ExitOnForwardFailure=yes",
		"-R", "0.0.0.0:7000:"+echo.Addr().String(), "-R", "/tmp/echo.sock:"+echo.Addr().String(),
		"-L", local+":127.0.0.1:7000", "-L", socket+":/tmp/echo.sock", "-L", refused+":127.0.0.1:7001", "-D", socks,
		r.host, "echo started; cat")
	session.await("started")

	dialer := net.Dialer{}
	closed, err := dialer.DialContext(t.Context(), "tcp", refused)
	r.Check(err)
	defer closed.Close()
	if n, err := closed.Read(make([]byte, 1)); err == nil {
		t.Errorf("read %d bytes from a port without a server", n)
	}

	var transfers sync.WaitGroup
	for i := range 12 {
		conn, err := dialer.DialContext(t.Context(), "tcp", []string{local, socket, socks}[i%3])
		r.Check(err)
		if i%3 == 2 {
			through, err := proxy.SOCKS5("tcp", socks, nil, openConn{conn})
			r.Check(err)
			_, err = through.Dial("tcp", "localhost:7000")
			r.Check(err)
		}
		transfers.Go(func() {
			defer conn.Close()
			request := randomText(200 << 10)
			_, _ = io.WriteString(conn, request) // a failure shortens the response
			_ = conn.(*net.TCPConn).CloseWrite()
			if response, err := io.ReadAll(conn); string(response) != request {
				t.Errorf("connection %d returned %d of %d bytes: %v", i, len(response), len(request), err)
			}
		})
	}
	transfers.Wait()

	// The public proxy must not reach this machine.
	inside := r.must("ssh", r.host, "stat -c %a /tmp/echo.sock; cat /proc/net/tcp")
	if wantContains(t, inside, "600\n", "0100007F:1B58 00000000:0000 0A"); strings.Contains(inside, "00000000:1B58") {
		t.Errorf("-R listens on all addresses:\n%s", inside)
	}
	r.Check(closeInput())
	session.finish(0)
	r.Eventually("the removal of the socket", func() bool { return r.Try("sandbox", "exec", r.id, "--", "stat", "/tmp/echo.sock").Code == 1 })
}

// openConn is a dialer that returns a connection which is already open.
type openConn struct{ conn net.Conn }

func (o openConn) Dial(string, string) (net.Conn, error) { return o.conn, nil }
