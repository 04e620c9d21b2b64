// Command mockmodel serves the scripted model of package mockmodel. It requires the key in
// MOCK_KEY, if that is set.
package main

import (
	"flag"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/paddock-dev/paddock/test/mockmodel"
)

func main() {
	model := mockmodel.New(os.Getenv("MOCK_KEY"))
	listen := flag.String("listen", "127.0.0.1:8099", "address to listen on")
	flag.StringVar(&model.Script, "script", "", "steps to follow when the prompt has none")
	flag.Parse()
	server := &http.Server{Addr: *listen, Handler: model, ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}
