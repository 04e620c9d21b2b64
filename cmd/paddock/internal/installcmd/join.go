package installcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/enroll"
)

// joinedMark in the configuration keeps an install after an uninstall from starting a second master.
const joinedMark = "# This machine has joined a cluster, so `paddock install` runs only a cubelet.\n"

// planJoin reads the token, and drafts the settings that do not depend on the master's answer.
func (m *machine) planJoin(p *plan) (err error) {
	if u, err := url.Parse(p.join); err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return fault.New(fault.InvalidInput, "--join: must be the master's URL, such as https://192.0.2.10:8089")
	}
	if p.secret, err = enroll.ReadToken(p.token, p.tokenFile, m.Stdin); err != nil {
		return err
	}
	d := p.draft
	if !bytes.Contains(d.text, []byte(joinedMark)) {
		d.text = append([]byte(joinedMark), d.text...)
	}
	d.set("tls.enabled", "true")
	d.set("master.addr", strings.TrimRight(p.join, "/"))
	d.set("cubelet.node_id", d.current().Cubelet.NodeID) // the certificate names it
	if p.hostIP != "" {
		d.setHostIP(p.hostIP)
	}
	if d.current().TLS.CAFile == "" {
		return enroll.CheckToken(p.secret)
	}
	return nil
}

// enroll gets this host's certificate. It waits for the master, which may be booting as well.
func (m *machine) enroll(ctx context.Context, p *plan) error {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	c := p.settings.Config
	o := enroll.Options{Master: p.join, Token: p.secret, HostID: c.Cubelet.NodeID, DataDir: c.DataDir, CAFile: c.TLS.CAFile}
	var unreachable error
	for retry := backoff.New(time.Second, 10*time.Second); ; {
		joined, err := enroll.Join(ctx, o)
		switch {
		case err == nil:
			if isLoopback(c.Cubelet.HostIP) {
				p.draft.setHostIP(joined.LocalIP)
			}
			return p.finish()
		case ctx.Err() != nil:
			return cmp.Or(unreachable, err)
		case !errors.Is(err, fault.PeerUnavailable):
			return err
		case unreachable == nil:
			cli.Printf(m.Stderr, "Waiting up to %s for the master: %s\n", p.timeout, err.Error())
		}
		if unreachable = err; retry.Wait(ctx) != nil {
			return err
		}
	}
}

// withMaster calls the master of this installation, whatever the environment names.
func (m *machine) withMaster(p *plan, do func(*client.Client) error) error {
	saved, err := clientfile.Master.Read(p.settings.DataDir)
	if err != nil {
		return err
	}
	options := []client.Option{client.WithInsecureHTTP()} // The address is one of this machine.
	if saved.CAFile != "" {
		trust, err := client.TrustCA(saved.CAFile)
		if err != nil {
			return err
		}
		options = append(options, client.WithTLSConfig(trust))
	}
	return do(client.New(saved.Address, saved.APIKey, options...))
}

func (m *machine) printJoinCommand(ctx context.Context, p *plan) error {
	return m.withMaster(p, func(api *client.Client) error {
		token, err := api.CreateJoinToken(ctx, client.JoinTokenRequest{})
		if err != nil { // such as with certificates that Paddock does not issue
			m.Warnf("no join token could be created: %s", err.Error())
			return nil
		}
		cli.Printf(m.text(), "\nTo add a machine, install the package there and run this within an hour:\n  sudo paddock install --join %s --token %s\n", token.Master, token.Token)
		return nil
	})
}
