package config

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"strings"

	"golang.org/x/net/http/httpproxy"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/platform/proxywire"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// Outbound names a company's proxy and CA, for all that leaves the installation.
type Outbound struct {
	Proxy              Secret   `yaml:"proxy" env:"PADDOCK_OUTBOUND_PROXY" doc:"http:// or https:// URL, with an optional user and password, of the proxy for all HTTP and HTTPS that leaves the installation, including that of sandboxes (see guides/company-network.md); empty: Paddock's own requests follow HTTPS_PROXY and HTTP_PROXY"`
	NoProxy            []string `yaml:"no_proxy" env:"PADDOCK_OUTBOUND_NO_PROXY" doc:"domains, with their subdomains, and networks that are reached without outbound.proxy, besides those in NO_PROXY and private addresses"`
	ProxyResolvesNames bool     `yaml:"proxy_resolves_names" env:"PADDOCK_OUTBOUND_PROXY_RESOLVES_NAMES" doc:"give the proxy names without resolving them or checking their addresses; the proxy must then refuse private, loopback and link-local destinations"`
	CAFile             string   `yaml:"ca_file" env:"PADDOCK_OUTBOUND_CA_FILE" doc:"PEM file of CAs that Paddock trusts for outside services, and installs in sandboxes that may connect to any; they never authenticate a role"`
}

// maxOutboundCAs bounds what is written into each sandbox.
const maxOutboundCAs = 64

var noProxyPattern = lazyregexp.New(`^(\*|(\*?\.)?[\pL\d_-]+(\.[\pL\d_-]+)*(:\d{1,5})?)$`)

func (c *Config) checkOutbound(k *checker) {
	o := c.Outbound
	if _, err := proxywire.ParseProxy(o.Proxy.Reveal()); o.Proxy != "" && err != nil {
		k.require(false, "outbound.proxy", o.Proxy, err.Error())
	}
	for _, entry := range o.NoProxy {
		_, notNetwork := netip.ParsePrefix(entry)
		_, notAddress := netip.ParseAddr(entry)
		k.require(notNetwork == nil || notAddress == nil || noProxyPattern.MatchString(entry), "outbound.no_proxy", redacted(entry), "must be a domain such as corp.example, an address or a network")
	}
	const needsProxy = "needs outbound.proxy or cubelet.egress_upstream_proxy"
	hasProxy := o.Proxy != "" || c.Cubelet.EgressUpstream != ""
	k.require(hasProxy || !o.ProxyResolvesNames, "outbound.proxy_resolves_names", true, needsProxy)
	k.require(hasProxy || len(o.NoProxy) == 0, "outbound.no_proxy", redacted(strings.Join(o.NoProxy, ",")), needsProxy)
	k.optionalPath("outbound.ca_file", o.CAFile)
}

// Exit reads the CA file, and returns the settings in the form of package outbound.
func (o Outbound) Exit() (e outbound.Exit, err error) {
	e = outbound.Exit{
		Proxy: o.Proxy.Reveal(), ResolvesNames: o.ProxyResolvesNames,
		NoProxy: strings.Join(o.NoProxy, ",") + "," + httpproxy.FromEnvironment().NoProxy,
	}
	if o.CAFile != "" {
		e.CA, err = readCertificates(o.CAFile)
	}
	return e, err
}

// Use makes these settings apply to the process's outbound clients.
func (o Outbound) Use() error {
	e, err := o.Exit()
	if err != nil {
		return err
	}
	if err := outbound.Use(e); err != nil {
		return fault.Wrap(fault.BadConfig, err, "outbound.proxy")
	}
	return nil
}

// readCertificates returns only the certificates of a file, because the result enters sandboxes.
func readCertificates(file string) (certificates []byte, _ error) {
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "outbound.ca_file")
	}
	count := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			return nil, fault.New(fault.BadConfig, "outbound.ca_file: %s must have only certificates, but has a %.40q", file, block.Type)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fault.Wrap(fault.BadConfig, err, "outbound.ca_file: certificate %d of %s", count+1, file)
		}
		certificates, count = append(certificates, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...), count+1
	}
	switch {
	case count == 0:
		return nil, fault.New(fault.BadConfig, "outbound.ca_file: %s has no PEM certificate; convert a binary one with `openssl x509 -inform der`", file)
	case count != bytes.Count(text, []byte("-----BEGIN")):
		return nil, fault.New(fault.BadConfig, "outbound.ca_file: %s has a damaged or incomplete certificate", file)
	case count > maxOutboundCAs:
		return nil, fault.New(fault.BadConfig, "outbound.ca_file: %s has %d certificates, the limit is %d; leave out the public CAs", file, count, maxOutboundCAs)
	}
	return certificates, nil
}
