// Package sshserver serves one SSH connection on a pair of streams: commands, terminals, SFTP and forwarding.
//
// The server is an ordinary command that a caller starts with exec, which authenticates the caller, selects
// the user and protects the streams. It therefore listens on no port, asks for no credential, and has no
// rights besides its user's.
package sshserver

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/crypto/ssh"
)

// version starts with "OpenSSH" because OpenSSH's client tells only such servers that its output has no
// reader. Otherwise `ssh HOST yes | head` would never end.
const version = "SSH-2.0-OpenSSH_compatible Paddock"

// Serve serves the client at the other end of in and out until it disconnects.
func Serve(in io.ReadCloser, out io.Writer) error {
	// The key only completes the handshake. A stored one would be shared by every copy of the sandbox.
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return err
	}
	config := &ssh.ServerConfig{NoClientAuth: true, ServerVersion: version}
	config.AddHostKey(signer)
	conn, channels, requests, err := ssh.NewServerConn(streamConn{in, out}, config)
	if errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	go func() {
		for c := range channels {
			go serveChannel(c)
		}
	}()
	serveRemoteForwards(conn, requests)
	return nil
}

func serveChannel(c ssh.NewChannel) {
	switch c.ChannelType() {
	case "session":
		serveSession(c)
	case "direct-tcpip", "direct-streamlocal@openssh.com":
		serveLocalForward(c)
	default:
		_ = c.Reject(ssh.UnknownChannelType, "unsupported channel type") // the client may be gone
	}
}

// streamConn is the net.Conn that the ssh package requires. That package sets no deadlines.
type streamConn struct {
	io.ReadCloser
	io.Writer
}

func (streamConn) LocalAddr() net.Addr              { return &net.UnixAddr{} }
func (streamConn) RemoteAddr() net.Addr             { return &net.UnixAddr{} }
func (streamConn) SetDeadline(time.Time) error      { return os.ErrNoDeadline }
func (streamConn) SetReadDeadline(time.Time) error  { return os.ErrNoDeadline }
func (streamConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
