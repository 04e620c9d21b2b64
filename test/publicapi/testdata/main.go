// This program uses the public packages from another module.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/paddock-dev/paddock/client"
	_ "github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
)

func main() {
	ctx := context.Background()
	master := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":{"code":"template_not_found"}}`, http.StatusNotFound)
	}))
	defer master.Close()
	_, err := client.New(master.URL, "key").CreateSandbox(ctx, client.SandboxCreateRequest{TemplateID: "missing"})
	if e, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println("client:", e.Code, e.HTTPStatus)
	}

	control, err := controlclient.New(controlclient.Options{Address: "127.0.0.1:1", TLS: &tls.Config{}, Controller: "program"})
	if err != nil {
		log.Fatal(err)
	}
	defer control.Close()
	_, err = control.AcquireLease(ctx, &controlpb.AcquireLeaseRequest{})
	if e, ok := errors.AsType[*controlclient.Error](controlclient.DecodeError(err)); ok {
		fmt.Println("control:", e.Code, e.GRPCCode)
	}
}
