package controlclient_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"

	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
)

// This example acquires the controller lease with certificates from "paddock certs issue".
func Example() {
	certificate, err := tls.LoadX509KeyPair(os.Getenv("CERT_FILE"), os.Getenv("KEY_FILE"))
	if err != nil {
		log.Fatal(err)
	}
	ca, err := os.ReadFile(os.Getenv("CA_FILE"))
	if err != nil {
		log.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	config.RootCAs.AppendCertsFromPEM(ca)

	c, err := controlclient.New(controlclient.Options{Address: os.Getenv("CONTROL_ADDRESS"), TLS: config, Controller: "example"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	resp, err := c.AcquireLease(context.Background(), &controlpb.AcquireLeaseRequest{})
	var failure *controlclient.Error
	switch err = controlclient.DecodeError(err); {
	case errors.As(err, &failure) && failure.Code == "lease_held":
		fmt.Println("another controller holds the lease")
	case err != nil:
		fmt.Println(err)
	default:
		fmt.Println("acquired the lease at epoch", resp.GetLease().GetEpoch())
	}
}
